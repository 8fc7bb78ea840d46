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
  },
  {
   "namespace": "shop",
   "name": "cache",
   "ports": [
    {
     "port": 80,
     "targetPort": 8080
    }
   ],
   "check": {
    "http": "/ready"
   },
   "endpoints": [
    {
     "address": "127.0.0.1"
    },
    {
     "address": "orders.stored.example",
     "within": [
      "192.0.2.64/26"
     ]
    }
   ],
   "export": {
    "slice": "blue"
   }
  }
 ],
 "workloads": [
  {
   "namespace": "shop",
   "addresses": [
    "172.17.0.0/16"
   ]
  }
 ],
 "hostNamespace": "shop"
}