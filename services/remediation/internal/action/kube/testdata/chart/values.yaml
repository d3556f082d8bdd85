version: 1
configName: cart
port: 80
unready: false
# Further fields of the container.
container: {}
