storageClass: {defaultClass: true}
