{
 "services": [
  {
   "namespace": "shop",
   "name": "web-11",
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
    "slice": "blue"
   }
  },
  {
   "namespace": "shop",
   "name": "web-10",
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
    "slice": "blue"
   }
  },
  {
   "namespace": "shop",
   "name": "web-09",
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
    "slice": "blue"
   }
  },
  {
   "namespace": "shop",
   "name": "web-08",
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
    "slice": "blue"
   }
  },
  {
   "namespace": "shop",
   "name": "web-07",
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
    "slice": "blue"
   }
  },
  {
   "namespace": "shop",
   "name": "web-06",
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
    "slice": "blue"
   }
  },
  {
   "namespace": "shop",
   "name": "web-05",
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
    "slice": "blue"
   }
  },
  {
   "namespace": "shop",
   "name": "web-04",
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
    "slice": "blue"
   }
  },
  {
   "namespace": "shop",
   "name": "web-03",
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
    "slice": "blue"
   }
  },
  {
   "namespace": "shop",
   "name": "web-02",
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
    "slice": "blue"
   }
  },
  {
   "namespace": "shop",
   "name": "web-01",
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
    "slice": "blue"
   }
  },
  {
   "namespace": "shop",
   "name": "web-00",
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
    "slice": "blue"
   }
  }
 ],
 "workloads": []
}