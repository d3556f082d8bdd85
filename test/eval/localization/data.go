package localization

import (
	"compress/gzip"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/triflow/triflow/pkg/anomaly/localize"
)

// forecastMinutes is the number of minutes before an anomaly whose mean is the forecast.
const forecastMinutes = 4

// labeledCase is an entry of cases.json. Only ratios have a timestamp.
type labeledCase struct {
	Timestamp  float64
	Dimensions []string
	Causes     []map[string]string

	table localize.Table
}

func readCases(index string) (cases []labeledCase, err error) {
	data, err := os.ReadFile(index)
	if err != nil {
		return nil, err
	}
	var byName map[string]labeledCase
	if err := json.Unmarshal(data, &byName); err != nil {
		return nil, fmt.Errorf("%s: %w", index, err)
	}

	for _, name := range slices.Sorted(maps.Keys(byName)) {
		c := byName[name]
		rows, err := readRows(filepath.Join(filepath.Dir(index), name+".csv.gz"))
		if err == nil {
			err = c.setTable(rows)
		}
		if err != nil {
			return nil, fmt.Errorf("case %s: %w", name, err)
		}

		cases = append(cases, c)
	}
	return cases, nil
}

// readRows returns the rows of a compressed CSV file, keyed by column name.
func readRows(path string) (rows []map[string]string, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	text, err := gzip.NewReader(f)
	if err != nil {
		return nil, err
	}

	records, err := csv.NewReader(text).ReadAll()
	for i := 1; i < len(records); i++ {
		row := map[string]string{}
		for j, name := range records[0] {
			row[name] = records[i][j]
		}

		rows = append(rows, row)
	}
	return rows, err
}

func (c *labeledCase) setTable(rows []map[string]string) error {
	c.table = localize.Table{Attributes: c.Dimensions, Ratio: c.Timestamp != 0}
	index := map[string]int{}
	for _, row := range rows {
		leaf, err := c.parseLeaf(row)
		if err != nil {
			return err
		}

		key := strings.Join(leaf.Values, "\x00")
		if i, ok := index[key]; ok {
			c.table.Leaves[i].Add(leaf)
		} else {
			index[key] = len(c.table.Leaves)
			c.table.Leaves = append(c.table.Leaves, leaf)
		}
	}
	return nil
}

func (c *labeledCase) parseLeaf(row map[string]string) (leaf localize.Leaf, err error) {
	number := func(column string) float64 {
		v, parseErr := strconv.ParseFloat(row[column], 64)
		err = errors.Join(err, parseErr)
		return v
	}

	for _, name := range c.Dimensions {
		leaf.Values = append(leaf.Values, row[name])
	}
	if !c.table.Ratio {
		leaf.Actual, leaf.Expected = number("real"), number("predict")
	} else if age := c.Timestamp - number("min"); age == 0 {
		leaf.Actual, leaf.ActualDenominator = number("value"), number("cnt")
	} else if age > 0 && age <= forecastMinutes*60 {
		leaf.Expected, leaf.ExpectedDenominator = number("value")/forecastMinutes, number("cnt")/forecastMinutes
	}
	return leaf, err
}
