# Installs the separate services as docs/how-to describes, with the images and volumes that a managed cluster would
# provide. services_test.go runs it in the namespace of Triflow, and sets the variables.

for program in consul redis-server; do
	python3 image.py "$NODE_DIR/store.tar" "test.example/$program:1" "$(type -P $program)"
	ctr -n k8s.io images import "$NODE_DIR/store.tar"
done
ctr -n k8s.io images tag --force docker.io/library/triflow:{node,upgraded}

for pod in ingestion-{0,1} sampling-{0,1,2} {assembly,logs,anomaly,diagnosis,remediation}-0; do
	volume=$(mktemp -d /var/lib/volume-$pod.XXXXXX)
	kubectl apply -f - <<-END
		apiVersion: v1
		kind: PersistentVolume
		metadata: {name: $pod, labels: {app: triflow-services}}
		spec:
		  capacity: {storage: 40Gi}
		  accessModes: [ReadWriteOnce]
		  claimRef: {namespace: triflow-services, name: data-$pod}
		  local: {path: $volume}
		  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}
	END
done

hash() { printf %s "$1" | sha256sum | cut -d ' ' -f 1; }
kubectl create secret generic triflow-access --from-file=access.yaml=/dev/stdin <<-END
	tokens:
	  - {name: send, role: send, sha256: "$(hash "$send_token")"}
	  - {name: operate, role: operate, sha256: "$(hash "$operate_token")"}
END
openssl rand -hex 32 | kubectl create secret generic triflow-internal --from-file=secret=/dev/stdin
kubectl create secret tls triflow-tls --cert="$tls_dir/tls.crt" --key="$tls_dir/tls.key"
kubectl create secret generic triflow-watcher --from-literal=token="$send_token"
kubectl create secret generic triflow-webhook --from-literal=TRIFLOW_NOTIFY_WEBHOOK="$webhook_url#min-severity=info" \
	--from-literal=TRIFLOW_NOTIFY_WEBHOOK_SECRET='the signatures are not checked by this test'

kubectl apply -k "$overlay"
kubectl -n separate-services create rolebinding triflow --clusterrole triflow-remediation --serviceaccount triflow-services:triflow-remediation
