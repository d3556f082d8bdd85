package redact

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestPersonalDataIsMasked(t *testing.T) {
	for text, want := range map[string]string{
		"no account for jane.doe+shop@example.com.":                  "no account for xxxxx.",
		"550 5.1.1 <Ann.O'Neil@Mail.Example.CO.UK>: no such user":    "550 5.1.1 <xxxxx>: no such user",
		"Key (email)=(jörg@müller.de) already exists":                "Key (email)=(xxxxx) already exists",
		"Duplicate entry 'bo@corp.local' for key 'users.email'":      "Duplicate entry 'xxxxx' for key 'users.email'",
		"GET https://shop.example/users/bo%2Bx%40example.org/orders": "GET https://shop.example/users/xxxxx/orders",
		"to=a@example.com,b@example.net":                             "to=xxxxx,xxxxx",
		"mailto:bo@customer.example":                                 "mailto:xxxxx",
		"card 4111111111111111 declined":                             "card xxxxx declined",
		"card 4111 1111 1111 1111 123 declined":                      "card xxxxx 123 declined",
		"card=5555-5555-5555-4444":                                   "card=xxxxx",
		"order 2024 4111 1111 1111 1111":                             "order 2024 xxxxx",
		`{"pan":378282246310005,"other":"3782 822463 10005"}`:        `{"pan":xxxxx,"other":"xxxxx"}`,
		`{"to":"alice\u0040corp.com"}`:                               `{"to":"xxxxx"}`,
		"frank&#64;corp.com, next=bo%2540corp.com, annadb@corp.com":  "xxxxx, next=xxxxx, xxxxx",
		"pan=4000+0566+5566+5556&b=4000%200566%205566%205556":        "pan=xxxxx&b=xxxxx",
		"card 6011\u00a01111\u00a01111\u00a01117":                    "card xxxxx",
		"next=pan%3D4111111111111111":                                "next=pan%3Dxxxxx",
		"annadb@mail.corp.com":                                       "xxxxx",
		"card_6011111111111117.":                                     "card_xxxxx.",
	} {
		assert.Equal(t, want, Personal(text))
		assert.Equal(t, want, Message(text))
		assert.Equal(t, want, Text(text))
		assert.Equal(t, want, Attribute("note", text))
	}
}

func TestNamesAndNumbersThatResemblePersonalDataAreKept(t *testing.T) {
	for _, text := range []string{
		"Calls from cart to postgresql@orders.abc.eu-west-1.rds.amazonaws.com fail",
		"kafka@orders.events has a backlog, and so has queue@emails.send",
		"cannot reach postgres://app:xxxxx@db.example.com/shop or amqp://guest@mq.example.com",
		"git@github.com:shop/cart.git, cart@sha256:0a1b, lodash@4.17.21, icon@2x.png, getty@tty1.service",
		"app@cart.shop.svc.cluster.local, cart@shop.iam.gserviceaccount.com, com.shop.Cart@1b6d3586",
		"at 1767225600123, 1767225600123456 and 1767225600123456789",
		"ratio 0.4111111111111111, order 4111111111111112, span a4111111111111111, ID 41111111111111110000",
		"ID 0a1b2c3d-4111-1111-1111-111100000000",
	} {
		assert.Equal(t, text, Message(text))
	}
}

func TestExactlyOneCheckDigitMakesACardNumber(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		prefix := rapid.StringMatching(`(4\d|5[1-5])\d{13}`).Draw(t, "prefix")

		masked := 0

		for digit := range 10 {
			if Personal(fmt.Sprintf("card %s%d", prefix, digit)) == "card "+mask {
				masked++
			}
		}

		require.Equal(t, 1, masked)
	})
}
