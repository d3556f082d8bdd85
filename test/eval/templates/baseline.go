package templates

import "strings"

// plainDrain returns the final template of each line under Drain as published (He et al., ICWS
// 2017), with depth 4, similarity threshold 0.4 and no masks.
func plainDrain(lines []string) []string {
	type leaf struct {
		length int
		first  string
	}
	tree, assigned := map[leaf][][]string{}, make([][]string, len(lines))
	for i, line := range lines {
		tokens := strings.Fields(line)
		l := leaf{length: len(tokens)}
		if len(tokens) > 0 && !strings.ContainsAny(tokens[0], "0123456789") {
			l.first = tokens[0]
		}
		if assigned[i] = mostSimilar(tree[l], tokens); assigned[i] == nil {
			tree[l], assigned[i] = append(tree[l], tokens), tokens
		}

		for k, token := range tokens {
			if assigned[i][k] != token {
				assigned[i][k] = wildcard
			}
		}
	}

	out := make([]string, len(lines))
	for i, template := range assigned {
		out[i] = strings.Join(template, " ")
	}
	return out
}

func mostSimilar(templates [][]string, tokens []string) (best []string) {
	most := 0
	for _, template := range templates {
		equal := 0
		for k, token := range tokens {
			if template[k] == token {
				equal++
			}
		}
		if equal > most && float64(equal) >= 0.4*float64(len(tokens)) {
			best, most = template, equal
		}
	}
	return best
}
