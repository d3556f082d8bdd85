// Package restcheck compares a JSON response of the gateway with an expected number or list.
package restcheck

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"reflect"
	"regexp"
	"strconv"
	"strings"
)

// tolerance is the largest difference between two numbers that count as equal.
const tolerance = 1e-6

// Check selects items of a response, reduces them to a number or a list, and compares the result.
type Check struct {
	What   string            // describes the items in errors
	Get    string            // URL path
	Query  map[string]string // URL parameters
	Items  string            // path of the items, as in Select
	Where  map[string]string // regular expressions by path; an item must match all of them in full
	Field  string            // path of the value that replaces each item
	Reduce string            // count, sum, max or list

	Equals any      // a float64, or a []any if Reduce is list
	Min    *float64 // lower bound, used instead of Equals
}

// Verify queries the gateway at baseURL. It returns an error if the query fails or if the result
// is not the expected one.
func (c Check) Verify(ctx context.Context, baseURL string) error {
	response, err := c.query(ctx, baseURL)
	if err != nil {
		return err
	}
	return c.VerifyResponse(response)
}

// VerifyResponse is like Verify for a decoded response.
func (c Check) VerifyResponse(response any) error {
	if c.Reduce == "list" {
		return c.verifyList(response)
	}

	got, err := c.reduce(response)
	if err != nil {
		return err
	}

	if c.Min != nil {
		if got >= *c.Min {
			return nil
		}
		return fmt.Errorf("%s: got %v, want at least %v", c.What, got, *c.Min)
	}

	if want, ok := c.Equals.(float64); ok && math.Abs(got-want) <= tolerance {
		return nil
	}
	return fmt.Errorf("%s: got %v, want %v", c.What, got, c.Equals)
}

func (c Check) verifyList(response any) error {
	items, err := c.items(response)
	if err != nil {
		return err
	}

	// Compare with a copy, which is never nil, because an empty JSON array is not nil either.
	if !reflect.DeepEqual(c.Equals, append([]any{}, items...)) {
		return fmt.Errorf("%s: got %q, want %q", c.What, items, c.Equals)
	}
	return nil
}

// Measure queries the gateway at baseURL and returns the count, sum or maximum of the items.
// Numbers may be encoded as strings. The maximum of no items is 0.
func (c Check) Measure(ctx context.Context, baseURL string) (float64, error) {
	response, err := c.query(ctx, baseURL)
	if err != nil {
		return 0, err
	}
	return c.reduce(response)
}

func (c Check) reduce(response any) (float64, error) {
	items, err := c.items(response)
	if err != nil {
		return 0, err
	}
	if c.Reduce == "count" {
		return float64(len(items)), nil
	}

	var sum, largest float64
	for _, item := range items {
		value, err := strconv.ParseFloat(fmt.Sprint(item), 64)
		if err != nil {
			return 0, fmt.Errorf("%s: %w", c.What, err)
		}

		sum += value
		largest = max(largest, value)
	}

	switch c.Reduce {
	case "sum":
		return sum, nil
	case "max":
		return largest, nil
	}
	return 0, fmt.Errorf("%s: reduce must be count, sum, max or list, got %q", c.What, c.Reduce)
}

func (c Check) query(ctx context.Context, baseURL string) (any, error) {
	query := url.Values{}
	for key, value := range c.Query {
		query.Set(key, value)
	}

	var response any
	if err := get(ctx, baseURL+c.Get+"?"+query.Encode(), &response); err != nil {
		return nil, fmt.Errorf("%s: %w", c.What, err)
	}
	return response, nil
}

func (c Check) items(response any) ([]any, error) {
	items := Select(response, c.Items)
	for path, pattern := range c.Where {
		re, err := regexp.Compile("^(?s:" + pattern + ")$")
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.What, err)
		}

		items = matching(items, path, re)
	}

	if c.Field != "" {
		items = Select(items, "*."+c.Field)
	}
	return items, nil
}

// matching returns the items that have a value at path that matches re.
func matching(items []any, path string, re *regexp.Regexp) []any {
	var kept []any
	for _, item := range items {
		for _, value := range Select(item, path) {
			if re.MatchString(fmt.Sprint(value)) {
				kept = append(kept, item)
				break
			}
		}
	}
	return kept
}

// get decodes the JSON at target into response. Any status other than 200 is an error.
func get(ctx context.Context, target string, response any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	if err != nil {
		return err
	}

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s: %s", req.URL.Path, resp.Status, body)
	}
	return json.Unmarshal(body, response)
}

// Select returns the values at a dotted path of decoded JSON. A segment is a key, an index, or *
// for every element of an array. The empty path selects value itself.
func Select(value any, path string) []any {
	if path == "" {
		return []any{value}
	}

	key, rest, _ := strings.Cut(path, ".")

	var found []any
	switch v := value.(type) {
	case map[string]any:
		if field, ok := v[key]; ok {
			found = Select(field, rest)
		}
	case []any:
		for i, element := range v {
			if key == "*" || key == strconv.Itoa(i) {
				found = append(found, Select(element, rest)...)
			}
		}
	}
	return found
}
