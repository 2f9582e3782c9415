apiVersion: v2
name: vanishing-hook
description: A chart whose hook deletes itself as soon as it has finished.
version: 1.0.0
