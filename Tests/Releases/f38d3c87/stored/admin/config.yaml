clusterSet: stored
genesis: genesis
key: root-2.key
ca: clusters.pem
