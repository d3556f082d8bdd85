package fanout

const (
	defaultPageSize = 100
	maxPageSize     = 1000
)

// readAllPages calls read until it returns an empty token.
func readAllPages[R any](read func(token string) (rows []R, next string, err error)) ([]R, error) {
	var all []R
	for token := ""; ; {
		rows, next, err := read(token)
		if err != nil {
			return nil, err
		}

		all = append(all, rows...)
		if token = next; token == "" {
			return all, nil
		}
	}
}
