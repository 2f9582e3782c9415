apiVersion: v2
name: manifest
description: The objects of an add-on that is a manifest
version: 1.0.0
