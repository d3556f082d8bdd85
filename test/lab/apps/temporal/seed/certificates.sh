# Creates two authorities, and the certificates for mutual TLS between the sidecar and the bank.
for name in ca new-ca bank sidecar; do
	openssl ecparam -genkey -name prime256v1 -noout -out $name.key
done
for name in ca new-ca; do
	openssl req -x509 -key $name.key -days 36500 -subj /CN=$name -out $name.crt
done

# issue NAME AUTHORITY FILE
issue() {
	openssl req -x509 -CA $2.crt -CAkey $2.key -key $1.key -days 36500 -subj /CN=$1 -out $3 \
		-addext basicConstraints=CA:false -addext subjectAltName=DNS:$1
}
issue bank ca bank.crt
issue sidecar ca sidecar.crt
issue sidecar new-ca rotated.crt
