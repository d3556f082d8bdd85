package auth

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"strings"
)

// issuerOf gives who a JSON Web Token says it is from, before anything of it is believed; empty for any other token.
func issuerOf(token string) string {
	_, rest, _ := strings.Cut(token, ".")
	payload, _, found := strings.Cut(rest, ".")
	if !found {
		return ""
	}
	text, err := base64.RawURLEncoding.DecodeString(payload)
	if err != nil {
		return ""
	}
	var claims struct {
		Issuer string `json:"iss"`
	}
	if json.Unmarshal(text, &claims) != nil {
		return ""
	}
	return claims.Issuer
}

// caller reads what an issuer says of somebody.
func (i *issuer) caller(subject string, claims map[string]any) Caller {
	c := Caller{Name: cmp.Or(textOf(claims["preferred_username"]), textOf(claims["email"]), subject)}
	for _, value := range valuesOf(claims, i.RoleClaim) {
		c.Role |= i.roles[value]
	}
	if c.Tenant = textOf(claimOf(claims, i.TenantClaim)); c.Tenant == "" {
		c.Role &^= Send
	}
	return c
}

// claimOf finds a claim by its name, or by the names that lead to it, joined by dots: realm_access.roles.
func claimOf(claims map[string]any, name string) any {
	if v, ok := claims[name]; ok {
		return v
	}
	first, rest, _ := strings.Cut(name, ".")
	below, ok := claims[first].(map[string]any)
	if !ok {
		return nil
	}
	return claimOf(below, rest)
}

// valuesOf gives the texts of a claim that has one or a list. A scope has them in one text (RFC 8693 §4.2).
func valuesOf(claims map[string]any, name string) []string {
	switch v := claimOf(claims, name).(type) {
	case string:
		if name == "scope" || name == "scp" {
			return strings.Fields(v)
		}
		return []string{v}
	case []any:
		var all []string
		for _, each := range v {
			all = append(all, textOf(each))
		}
		return all
	}
	return nil
}

func textOf(v any) string {
	s, _ := v.(string)
	return s
}
