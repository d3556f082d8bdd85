package redact

import (
	"regexp"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/net/publicsuffix"
)

const (
	// minCardDigits is the length of the shortest card number.
	minCardDigits = 13
	// atSign matches "@", and its escapes in URLs, JSON and HTML.
	atSign = `(?:@|%(?:25)?40|\\+u0040|&#0?64;|&#[xX]40;|&commat;)`
	// groupSeparator matches what separates the groups of a card number, also in URLs and forms.
	groupSeparator = `(?:[\p{Zs}.+-]|%20)`
)

var (
	// emailAddress has the local part and the domain as its groups.
	emailAddress = regexp.MustCompile(`([\pL\pN_][\pL\pN._+-]*(?:(?:'|%2[Bb])[\pL\pN._+-]+)*)` + atSign + `((?:[\pL\pN-]+\.)+(?:xn--[a-z\d]+|\pL{2,}))`)
	// urlUser ends the text before a user or a password in a URL.
	urlUser = regexp.MustCompile(`://(?:[^\s/@]*:)?$`)

	// privateTopLevelDomains are used for mail although the public DNS lacks them.
	privateTopLevelDomains = strings.Fields("corp example internal invalid lan local localdomain localhost test")
	// machineDomains end the names of hosts and of service accounts.
	machineDomains = strings.Fields(".cluster.local .gserviceaccount.com")
	// systemNames precede the "@" in the name of a dependency, such as postgresql@db.example.com. They are the
	// current and former values of db.system.name and messaging.system, and the users of git and RabbitMQ.
	systemNames = strings.Fields(`activemq actian.ingres adabas amqp aws.dynamodb aws.redshift aws.sns aws.sqs aws_sns aws_sqs azure.cosmosdb
		bullmq cache cassandra celery clickhouse cloudscape cockroachdb coldfusion cosmosdb couchbase couchdb db2 derby dynamodb edb elasticsearch
		etcd eventgrid eventhubs filemaker firebird firebirdsql firstsql gcp.spanner gcp_pubsub geode git h2 h2database hanadb hbase hive hsqldb
		ibm.db2 ibm.informix ibm.netezza influxdb informix ingres instantdb interbase intersystems.cache intersystems_cache jms kafka mariadb maxdb
		memcached microsoft.sql_server mongodb mqtt mssql mssqlcompact mysql nats neo4j netezza opensearch oracle oracle.db other_sql pervasive
		pointbase postgres postgresql progress pulsar rabbit rabbitmq redis redshift rocketmq sap.hana sap.maxdb servicebus sidekiq softwareag.adabas
		spanner sqlite sybase teradata trino valkey vertica`)

	// cardNumbers are the ways of writing a card number, the longest first.
	cardNumbers = []*regexp.Regexp{
		regexp.MustCompile(`\d{13,}`),
		regexp.MustCompile(strings.ReplaceAll(`\d{4} \d{4} \d{4} \d{4} \d{3}`, " ", groupSeparator)),
		regexp.MustCompile(strings.ReplaceAll(`\d{4} (?:\d{4} \d{4} \d{4}|\d{6} \d{4,5})`, " ", groupSeparator)),
	}
	groupSeparators = regexp.MustCompile(groupSeparator)
	// endsWithEscape matches the end of a text whose last letter belongs to an escape, such as %3D or \n.
	endsWithEscape = regexp.MustCompile(`(?:%[[:xdigit:]][A-Fa-f]|\\[nrt])$`)
	// cardIssuer matches the prefixes and lengths of Visa, of Mastercard and Mir, of American Express, of
	// Diners Club, and of JCB, Maestro, Discover and UnionPay. No Unix time before the year 2039 matches.
	cardIssuer = regexp.MustCompile(`^(?:4\d{12}(?:\d{3}){0,2}|(?:5[1-5]|2[2-7])\d{14}|3[47]\d{13}|3[0689]\d{12}|(?:35|5[06-8]|6\d)\d{14,17})$`)
)

// Personal masks only e-mail addresses and payment card numbers. The other functions include it.
func Personal(s string) string {
	if mayHaveAtSign(s) {
		s = maskMatches(s, emailAddress, isEmailAddress)
	}

	if countDigits(s) >= minCardDigits {
		for _, pattern := range cardNumbers {
			s = maskMatches(s, pattern, isCardNumber)
		}
	}

	return s
}

// mayHaveAtSign is much faster than a search for atSign.
func mayHaveAtSign(s string) bool {
	for _, part := range []string{"@", "%40", "%2540", "u0040", "&#", "&commat;"} {
		if strings.Contains(s, part) {
			return true
		}
	}

	return false
}

// maskMatches masks the matches of pattern that accept returns true for. match has the indexes of the groups.
func maskMatches(s string, pattern *regexp.Regexp, accept func(s string, match []int) bool) string {
	var out strings.Builder

	done := 0

	for from := 0; ; {
		match := pattern.FindStringSubmatchIndex(s[from:])
		if match == nil {
			break
		}

		for i := range match {
			match[i] += from
		}

		from = match[1]

		if accept(s, match) {
			out.WriteString(s[done:match[0]] + mask)
			done = match[1]
		} else if space := strings.IndexFunc(s[match[0]:match[1]], unicode.IsSpace); space >= 0 {
			from = match[0] + space // another number may precede the groups of a card number
		}
	}

	return out.String() + s[done:]
}

func isEmailAddress(s string, match []int) bool {
	const maxUserBytes = 256

	local := s[match[2]:match[3]]
	domain := strings.ToLower(s[match[4]:match[5]])

	isDependency := slices.Contains(systemNames, local)
	isMachine := slices.ContainsFunc(machineDomains, func(suffix string) bool { return strings.HasSuffix(domain, suffix) })
	precedesHost := local == mask || urlUser.MatchString(s[max(0, match[0]-maxUserBytes):match[0]])

	if isDependency || isMachine || precedesHost {
		return false
	}

	topLevel := domain[strings.LastIndexByte(domain, '.')+1:]
	_, isPublic := publicsuffix.PublicSuffix("name." + topLevel)
	isInternationalized := strings.ContainsFunc(topLevel, func(r rune) bool { return r > 'z' })

	return isPublic || isInternationalized || slices.Contains(privateTopLevelDomains, topLevel)
}

// isCardNumber rejects a part of an ID or of a decimal fraction.
func isCardNumber(s string, match []int) bool {
	before, after := s[:match[0]], s[match[1]:]

	continuesBefore := before != "" && isAlphanumeric(before[len(before)-1]) && !endsWithEscape.MatchString(before[max(0, len(before)-3):])
	continuesAfter := after != "" && isAlphanumeric(after[0])
	isFraction := len(before) > 1 && before[len(before)-1] == '.' && isDigit(before[len(before)-2])

	if continuesBefore || continuesAfter || isFraction {
		return false
	}

	digits := groupSeparators.ReplaceAllString(s[match[0]:match[1]], "")

	return cardIssuer.MatchString(digits) && hasLuhnChecksum(digits)
}

// hasLuhnChecksum verifies the check digit of ISO/IEC 7812-1.
func hasLuhnChecksum(digits string) bool {
	sum := 0

	for i := range len(digits) {
		value := int(digits[len(digits)-1-i] - '0')
		if i%2 == 1 {
			value = value*2/10 + value*2%10
		}

		sum += value
	}

	return sum%10 == 0
}

func countDigits(s string) (count int) {
	for i := range len(s) {
		if isDigit(s[i]) {
			count++
		}
	}

	return count
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

func isAlphanumeric(c byte) bool {
	lower := c | ('a' - 'A')
	return isDigit(c) || 'a' <= lower && lower <= 'z'
}
