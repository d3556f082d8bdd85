package templates

import (
	"regexp"
	"strings"
)

const wildcard = "<*>"

var (
	attachedWord = regexp.MustCompile(`\w*<\*>\w*`)
	wildcardRun  = regexp.MustCompile(`<\*>(?:[^\pL\pN]*<\*>)+`)
)

// scores holds GA, FGA, PA, FTA, normalized PA and normalized FTA, as defined by Jiang et al., "A
// Large-Scale Evaluation for Log Parsing Techniques", ISSTA 2024.
type scores [6]float64

// score compares the template found for each line with the true one.
func score(found, truth []string) scores {
	var s scores
	s[0], s[1], s[2], s[3] = accuracy(found, truth)
	_, _, s[4], s[5] = accuracy(normalize(found), normalize(truth))
	return s
}

func accuracy(found, truth []string) (ga, fga, pa, fta float64) {
	type pair struct{ found, truth string }
	pairs, foundLines, trueLines := map[pair]float64{}, map[string]float64{}, map[string]float64{}
	for i := range found {
		pairs[pair{found[i], truth[i]}]++
		foundLines[found[i]]++
		trueLines[truth[i]]++
	}

	for p, n := range pairs {
		pure := n == foundLines[p.found]
		if pure && n == trueLines[p.truth] {
			ga += n
			fga++
		}
		if p.found == p.truth {
			pa += n
			if pure {
				fta++
			}
		}
	}

	lines, groups := float64(len(found)), float64(len(foundLines)+len(trueLines))/2
	return ga / lines, fga / groups, pa / lines, fta / groups
}

// normalize removes differences in where wildcards begin and end, on which labelers disagree.
func normalize(templates []string) []string {
	out, cache := make([]string, len(templates)), map[string]string{}
	for i, t := range templates {
		if _, ok := cache[t]; !ok {
			text := wildcardRun.ReplaceAllString(attachedWord.ReplaceAllString(t, wildcard), wildcard)
			cache[t] = strings.Join(strings.Fields(text), " ")
		}

		out[i] = cache[t]
	}
	return out
}
