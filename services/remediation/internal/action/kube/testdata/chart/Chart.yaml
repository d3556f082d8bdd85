apiVersion: v2
name: cart
version: 0.1.0
