clusterSet: grown
genesis: genesis
key: root.key
