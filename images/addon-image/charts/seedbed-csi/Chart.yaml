apiVersion: v2
name: seedbed-csi
description: The node plugin and the StorageClasses for volumes that the Seedbed operator provides.
version: 1.0.0
