{
 "services": [
  {
   "namespace": "shop",
   "name": "web",
   "ports": [
    {
     "name": "http",
     "port": 80,
     "protocol": "TCP"
    }
   ],
   "endpoints": [
    {
     "address": "192.0.2.10"
    }
   ],
   "export": {
    "slice": "blue",
    "aliases": [
     "store"
    ]
   }
  }
 ],
 "workloads": [
  {
   "namespace": "shop",
   "addresses": [
    "10.100.0.2"
   ]
  }
 ]
}