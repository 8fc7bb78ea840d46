clusterSet: founding
genesis: genesis
key: root.key
