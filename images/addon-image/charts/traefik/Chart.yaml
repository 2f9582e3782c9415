apiVersion: v2
name: traefik
description: Traefik as the ingress controller of a Seedbed cluster.
version: 1.0.0
