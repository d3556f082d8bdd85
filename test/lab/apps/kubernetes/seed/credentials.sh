# Creates the certificates, keys and tokens of the cluster. All servers share one certificate.
openssl req -quiet -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 36500 -subj /CN=ca -keyout ca.key -out ca.crt
for name in server signing other-signing; do
	openssl ecparam -genkey -name prime256v1 -noout -out $name.key
done

issue() {
	openssl req -x509 -CA ca.crt -CAkey ca.key -key server.key -subj /CN=server -addext basicConstraints=CA:false \
		-addext subjectAltName=DNS:api,DNS:apiserver-1,DNS:apiserver-2,DNS:policy,DNS:scheduler,DNS:controller-manager "$@"
}
issue -days 36500 -out server.crt
issue -not_before 20240101000000Z -not_after 20250101000000Z -out expired.crt

cat >tokens.csv <<CSV
admin,admin,1,system:masters
controller-manager,controller-manager,2,system:masters
scheduler,system:kube-scheduler,3
collector,collector,4,system:monitoring
CSV

for user in admin controller-manager scheduler; do
	cat >$user.conf <<YAML
apiVersion: v1
kind: Config
current-context: lab
contexts: [{name: lab, context: {cluster: lab, user: lab}}]
clusters: [{name: lab, cluster: {server: "https://api", certificate-authority: ca.crt}}]
users: [{name: lab, user: {token: $user}}]
YAML
done

cat >encryption.yaml <<YAML
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
  - resources: [secrets]
    providers: [aescbc: {keys: [{name: current, secret: "$(openssl rand -base64 32)"}]}]
YAML
