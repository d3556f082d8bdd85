sealed: true
packages: [caddy=2.11.2, etcd=3.4.16, kubernetes-client=1.34.3, kubernetes-server=1.34.3, openssl=3.6.5, traefik=3.7.1]
seed: |
  . /srv/app/seed/credentials.sh
  start etcd-1 etcd-2 etcd-3 policy apiserver-1 apiserver-2 traefik
  kubectl create -f /srv/app/seed/cluster.yaml -f /srv/app/seed/binding.yaml -f /srv/app/seed/secret.yaml >/dev/null
  sed "s/CA_BUNDLE/$(base64 -w0 ca.crt)/" /srv/app/seed/webhook.yaml | kubectl create -f - >/dev/null

env:
  KUBECONFIG: /srv/data/admin.conf
  ETCDCTL_ENDPOINTS: etcd-1:2379
  ETCDCTL_COMMAND_TIMEOUT: 60s

processes:
  - &etcd
    name: etcd-1
    service: etcd
    port: 2379
    proxied: true
    # Only the clients pass through Toxiproxy. The long election timeout suits a machine that is shared.
    command: |
      unset ETCDCTL_ENDPOINTS ETCDCTL_COMMAND_TIMEOUT
      exec etcd --name $HOST --data-dir $HOST --logger zap --quota-backend-bytes 67108864 --heartbeat-interval 250 --election-timeout 2500 \
        --listen-client-urls http://$ADDRESS:$PORT --advertise-client-urls http://$HOST:$PORT --listen-metrics-urls http://$PROXY_ADDRESS:2381 \
        --listen-peer-urls http://$PROXY_ADDRESS:2380 --initial-advertise-peer-urls http://$HOST:2380 \
        --initial-cluster etcd-1=http://etcd-1:2380,etcd-2=http://etcd-2:2380,etcd-3=http://etcd-3:2380
  - {<<: *etcd, name: etcd-2}
  - {<<: *etcd, name: etcd-3}
  - {name: policy, port: 443, env: {CERTIFICATE: server.crt}, command: exec caddy run --config /srv/app/Caddyfile}
  - &apiserver
    name: apiserver-1
    service: apiserver
    port: 6443
    env: {SIGNING_KEY: signing.key}
    ready: curl -fs --cacert ca.crt https://$HOST:$PORT/readyz
    command: |
      exec kube-apiserver --bind-address $ADDRESS --advertise-address $ADDRESS --tls-cert-file server.crt --tls-private-key-file server.key \
        --etcd-servers http://etcd-1:2379,http://etcd-2:2379,http://etcd-3:2379 --service-cluster-ip-range 10.96.0.0/24 \
        --token-auth-file tokens.csv --authorization-mode RBAC --encryption-provider-config encryption.yaml \
        --service-account-issuer https://api --service-account-key-file $SIGNING_KEY --service-account-signing-key-file $SIGNING_KEY \
        --disable-admission-plugins TaintNodesByCondition --endpoint-reconciler-type none --shutdown-watch-termination-grace-period 1s \
        --tracing-config-file /srv/app/tracing.yaml
  - {<<: *apiserver, name: apiserver-2}
  - name: traefik
    host: api
    port: 443
    env: {WRITE_TIMEOUT: 0s}
    ready: curl -fs --cacert ca.crt https://api/readyz
    command: |
      exec traefik --global.checkNewVersion=false --providers.file.filename=/srv/app/traefik.yaml --log.level=INFO --log.noColor \
        --entryPoints.https.address=$ADDRESS:$PORT --entryPoints.https.transport.lifeCycle.graceTimeOut=1s \
        --entryPoints.https.transport.respondingTimeouts.writeTimeout=$WRITE_TIMEOUT \
        --tracing.otlp.http.endpoint=http://collector:4318/v1/traces --tracing.sampleRate=0.5 \
        --metrics.otlp.http.endpoint=http://collector:4318/v1/metrics --metrics.otlp.pushInterval=60s
  - name: controller-manager
    port: 10257
    env: {QPS: "20", BURST: "30"}
    command: |
      exec kube-controller-manager --bind-address $ADDRESS --kubeconfig controller-manager.conf --leader-elect=false \
        --tls-cert-file server.crt --tls-private-key-file server.key --authorization-always-allow-paths /metrics \
        --controllers deployment,replicaset,garbagecollector,resourcequota --kube-api-qps $QPS --kube-api-burst $BURST
  - name: scheduler
    port: 10259
    command: |
      exec kube-scheduler --bind-address $ADDRESS --kubeconfig scheduler.conf --leader-elect=false \
        --tls-cert-file server.crt --tls-private-key-file server.key --authorization-always-allow-paths /metrics

rate: 1.5
events:
  - name: webhook-certificate-expired
    entities: &policy [policy, "policy:443"]
    kinds: [tls_failure, bad_config]
    description: The admission webhook serves an expired certificate, so the API server rejects new deployments and changes of config maps.
    fix: Renew the certificate of the webhook.
    source: https://github.com/percona/percona-xtradb-cluster-operator/issues/2548
    inject: deploy policy CERTIFICATE=expired.crt
    revert: deploy policy
  - name: quota-requires-limits-background
    entities: &apiservers [apiserver]
    kinds: [bad_config, access_denied, rate_limited]
    description: A new resource quota requires CPU limits, which no pod has. The API server accepts deployments, but rejects their pods.
    fix: Delete the quota, or give the pods limits.
    source: https://github.com/haproxytech/helm-charts/issues/236
    inject: kubectl -n shop create quota compute --hard limits.cpu=100
    revert: kubectl -n shop delete quota compute
  - name: ok-etcd-snapshot
    description: A backup saves a snapshot of etcd.
    inject: etcdctl snapshot save backup.db 2>/dev/null
    revert: rm backup.db
  - name: etcd-space-exceeded
    entities: &etcd-names [etcd, etcd-1, etcd-2, etcd-3, "etcd-1:2379", "etcd-2:2379", "etcd-3:2379"]
    kinds: [disk, errors]
    description: Another client fills etcd to its quota, so etcd raises the NOSPACE alarm and rejects writes.
    fix: Delete the data, compact and defragment etcd, and disarm the alarm.
    source: https://github.com/kubernetes/kubernetes/issues/94029
    inject: |
      for n in $(seq 100); do head -c 1000000 /dev/zero | tr '\0' x | etcdctl put /reports/$n &>/dev/null || break; done
      etcdctl alarm list | grep -q NOSPACE
    revert: |
      revision=$(etcdctl del --prefix /reports/ -w fields | sed -n 's/"Revision" : //p')
      etcdctl compact --physical $revision
      etcdctl defrag --cluster
      etcdctl alarm disarm
  - name: load-balancer-cuts-watches
    entities: [traefik, api, "api:443"]
    kinds: [bad_config, bad_deploy]
    description: The load balancer gets a write timeout of 2 seconds, which cuts all watches.
    fix: Remove the write timeout.
    source: https://github.com/openshift/release/issues/3
    inject: deploy traefik WRITE_TIMEOUT=2s
    revert: deploy traefik
  - name: secret-key-missing
    entities: *apiservers
    kinds: [bad_config, errors]
    description: A secret is restored into etcd with an encryption key that the API server no longer has, so reading the secret fails.
    fix: Add the old key to the encryption configuration, or replace the secret.
    source: https://github.com/kubernetes/kubernetes/issues/53301
    inject: (printf k8s:enc:aescbc:v1:retired:; openssl rand 256) | etcdctl put /registry/secrets/shop/database
    revert: etcdctl del /registry/secrets/shop/database; kubectl create -f /srv/app/seed/secret.yaml
  - name: etcd-latency-gradual
    entities: *etcd-names
    kinds: [slow_dependency]
    description: The network delay from all members of etcd to the API servers grows from 30 to 700 ms.
    fix: Repair the network path to etcd.
    source: https://github.com/k3s-io/k3s/issues/9204
    inject: for ms in 30 100 250 450 700; do for n in 1 2 3; do delay etcd-$n $ms; done; sleep 12; done
    revert: reset_network
  - name: controller-throttled
    entities: [controller-manager, "controller-manager:10257"]
    kinds: [bad_config, bad_deploy, rate_limited, queueing, consumer_lag]
    description: The controller manager restarts with a very low client-side rate limit, so its work queues grow and pods appear late.
    fix: Raise kube-api-qps and kube-api-burst.
    source: https://github.com/kubernetes/kubernetes/issues/95212
    inject: deploy controller-manager QPS=0.5 BURST=5
    revert: deploy controller-manager
  - name: role-binding-deleted-and-scheduler-killed
    entities: *apiservers
    second_entities: [scheduler, "scheduler:10259"]
    kinds: [access_denied, bad_config, down]
    description: The role binding of the shop's service account is deleted. Independently, the scheduler is killed.
    fix: Restore the role binding, and start the scheduler.
    source: https://github.com/rook/rook/issues/4141
    inject: kubectl -n shop delete rolebinding shop; crash scheduler
    revert: kubectl create -f /srv/app/seed/binding.yaml; start scheduler
  - name: ok-traffic-doubles
    description: The request rate doubles.
    inject: start extra-load
    revert: stop extra-load
  - name: webhook-frozen
    entities: *policy
    kinds: [down, unavailable_dependency, slow_dependency]
    description: The admission webhook stops responding, so writes fail after its timeout of 10 seconds.
    fix: Resume or restart the webhook.
    source: https://github.com/kyverno/kyverno/issues/2869
    inject: freeze policy
    revert: thaw policy
  - name: replica-signing-key
    entities: [apiserver, apiserver-2, "apiserver-2:6443"]
    kinds: [bad_config, bad_instance, bad_deploy, access_denied]
    description: apiserver-2 restarts with its own key for service accounts, and rejects the tokens that the other key has signed.
    fix: Give both API servers the same key.
    source: https://github.com/apprenda/kismatic/issues/95
    inject: deploy apiserver-2 SIGNING_KEY=other-signing.key
    revert: deploy apiserver-2
  - name: etcd-member-frozen
    entities: [etcd, etcd-3, "etcd-3:2379"]
    kinds: [bad_instance, down, unavailable_dependency, slow_dependency]
    description: etcd-3 stops responding. The cluster keeps its quorum, but the API servers wait for etcd-3 until their connections time out.
    fix: Resume or replace etcd-3.
    source: https://github.com/kubernetes/kubernetes/issues/125882
    inject: freeze etcd-3
    revert: thaw etcd-3
  - name: etcd-quorum-lost
    entities: *etcd-names
    kinds: [down, unavailable_dependency]
    description: Two of the three members of etcd are killed.
    fix: Start etcd-1 and etcd-2.
    source: https://github.com/kubernetes/kubeadm/issues/2188
    inject: crash etcd-1; crash etcd-2
    revert: start etcd-1 etcd-2
