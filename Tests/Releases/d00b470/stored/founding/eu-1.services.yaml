{
 "services": [],
 "workloads": []
}