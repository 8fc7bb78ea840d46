{
 "services": [
  {
   "namespace": "shop",
   "name": "db",
   "ports": [
    {
     "port": 53,
     "protocol": "UDP",
     "appProtocol": "dns"
    }
   ],
   "endpoints": [
    {
     "address": "192.0.2.11",
     "hostname": "db-0"
    }
   ],
   "export": {
    "slice": "blue",
    "headless": true
   }
  }
 ],
 "workloads": []
}