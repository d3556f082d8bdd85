# The administrative commands that the events use.

# send METHOD URL [JSON] sends a request.
send() { curl --silent --show-error --fail --max-time 120 --output /dev/null -X "$1" -H 'Content-Type: application/json' -d "${3:-}" "$2"; }

# connector METHOD PATH [JSON] calls the REST API of Kafka Connect.
connector() { send "$1" "http://connect:8083/connectors/resources/$2" "${3:-}"; }

# quota OPTION... changes the default quota of Kafka's clients.
quota() {
	java $JVM_OPTIONS -cp '/srv/opt/kafka/*' kafka.admin.ConfigCommand --bootstrap-server kafka:9092 \
		--alter --entity-type clients --entity-default "$@" >/dev/null
}

# family_parameter STATUS overrides the built-in search parameter for family names.
family_parameter() {
	send PUT http://hapi:8080/fhir/SearchParameter/individual-family '{
		"resourceType": "SearchParameter", "id": "individual-family", "status": "'"$1"'",
		"url": "http://hl7.org/fhir/SearchParameter/individual-family", "name": "family", "description": "Family name",
		"code": "family", "base": ["Patient"], "type": "string", "expression": "Patient.name.family"
	}'
}

# read_only on|off changes whether db rejects writes.
read_only() { psql -h db -c "ALTER SYSTEM SET default_transaction_read_only = $1" -c 'SELECT pg_reload_conf()' >/dev/null; }
