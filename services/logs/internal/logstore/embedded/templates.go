package embedded

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/storage/blockstore/blockdb"
	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// putTemplates writes template changes. Deletions come first, because a template can be removed and
// recreated within one commit.
func putTemplates(db *pebble.DB, w *blockdb.Batch, c *logstore.Commit) {
	for service, ids := range c.Removed {
		for _, id := range ids {
			w.Delete(templateKey(kindTemplate, service, id))
			w.Delete(templateKey(kindCount, service, id))
		}
	}

	for service, templates := range c.Templates {
		for _, t := range templates {
			definition, count, err := encodeTemplate(t)
			w.Check(err)
			w.Set(templateKey(kindCount, service, t.ID), count)

			key := templateKey(kindTemplate, service, t.ID)
			if !hasValue(db, key, definition) || slices.Contains(c.Removed[service], t.ID) {
				w.Set(key, definition)
			}
		}
	}

	for service, h := range c.Histories {
		value, err := json.Marshal(h)
		w.Check(err)
		w.Set(append([]byte{kindHistory}, service...), value)
	}
}

// encodeTemplate separates the fields that change with each line from the others.
func encodeTemplate(t drain.Template) (definition, count []byte, err error) {
	count, err = t.Last.UTC().AppendBinary(binary.AppendUvarint(nil, t.Count))
	if err != nil {
		return nil, nil, err
	}

	t.Count = 0
	t.Last = time.Time{}
	definition, err = json.Marshal(t)

	return definition, count, err
}

// hasValue reports whether a key can be read and has the given value.
func hasValue(db *pebble.DB, key, value []byte) bool {
	stored, closer, err := db.Get(key)
	if err != nil {
		return false
	}
	defer closer.Close()

	return bytes.Equal(stored, value)
}

// readTemplates returns all templates by service.
func readTemplates(db *pebble.DB) (map[string][]drain.Template, error) {
	templates := map[string][]drain.Template{}

	err := blockdb.Scan(db, kindTemplate, func(key, value []byte) error {
		service, err := parseTemplateKey(key)
		if err != nil {
			return err
		}

		var t drain.Template
		if err := json.Unmarshal(value, &t); err != nil {
			return fmt.Errorf("template of %s: %w", service, err)
		}

		if err := readCount(db, service, &t); err != nil {
			return fmt.Errorf("count of a template of %s: %w", service, err)
		}

		templates[service] = append(templates[service], t)
		return nil
	})
	return templates, err
}

// readCount sets the count and the last time of t. Before format 8, its JSON had them.
func readCount(db *pebble.DB, service string, t *drain.Template) error {
	value, closer, err := db.Get(templateKey(kindCount, service, t.ID))
	if errors.Is(err, pebble.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	defer closer.Close()

	r := codec.Reader{Buf: value}
	t.Count = r.Uvarint()

	return t.Last.UnmarshalBinary(r.Buf)
}
