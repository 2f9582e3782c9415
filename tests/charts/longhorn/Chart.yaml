apiVersion: v2
name: longhorn
description: A stand-in with the value, the setting and the name of the hook that the script of the add-ons knows of Longhorn.
version: 1.0.0
