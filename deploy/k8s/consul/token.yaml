# The ACL token, if Consul requires one.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: any
spec:
  template:
    spec:
      containers:
        - name: triflow
          env:
            - name: CONSUL_HTTP_TOKEN
              valueFrom:
                secretKeyRef: {name: triflow-consul, key: token, optional: true}
