package spanview

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"

	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/storage/metricstore"
)

// bytesPerInput is the memory that a query needs to add a stored series to the inputs of a view series.
const bytesPerInput = 192

// selectSeries is the metricstore.SelectFunc of all views.
func (c *catalog) selectSeries(ctx context.Context, base storage.Querier, hints storage.SelectHints, matchers []*labels.Matcher, add func(storage.Series)) error {
	if hints.Func == metricstore.NamesOnly {
		hasOtherMatcher := slices.ContainsFunc(matchers, func(m *labels.Matcher) bool { return m.Name != model.MetricNameLabel })
		if !hasOtherMatcher {
			return c.selectNames(ctx, base, matchers, add)
		}

		hints.Func = metricstore.LabelsOnly
	}

	if hints.Func == metricstore.LabelsOnly {
		return c.each(ctx, base, hints, matchers, func(_ *view, o output, _ storage.Series) { add(&series{output: o}) })
	}

	all := make(map[string]*series)
	err := c.each(ctx, base, hints, matchers, func(v *view, o output, stored storage.Series) {
		key := o.labels.String()
		if all[key] == nil {
			all[key] = &series{output: o, form: v.form, unitsPerSecond: v.unitsPerSecond, start: hints.Start}
			add(all[key])
		}

		all[key].addInput(ctx, stored)
	})

	if err != nil || len(all) == 0 || hints.Start <= 0 {
		return err
	}

	// A total must not decrease when one of its inputs, such as that of failed calls, becomes idle.
	return c.each(ctx, base, storage.SelectHints{End: hints.Start - 1}, matchers, func(_ *view, o output, stored storage.Series) {
		if s := all[o.labels.String()]; s != nil && !s.hasInput(stored) {
			s.addInput(ctx, stored)
		}
	})
}

// selectNames adds a series with only a name for each matching view that has an input in the range of base.
func (c *catalog) selectNames(ctx context.Context, base storage.Querier, matchers []*labels.Matcher, add func(storage.Series)) error {
	for _, v := range c.views {
		if !v.named(matchers) {
			continue
		}

		for _, selector := range v.selectors {
			inputs, _, err := base.LabelValues(ctx, model.MetricNameLabel, nil, slices.Clone(selector)...)
			if err != nil {
				return err
			}

			if len(inputs) > 0 {
				add(&series{output: output{labels: labels.FromStrings(model.MetricNameLabel, v.name)}})
			}
		}
	}
	return nil
}

// storedMatchers returns matchers for the stored series that can have the service names which matchers require of v.
func (v *view) storedMatchers(matchers []*labels.Matcher) (all []*labels.Matcher) {
	for _, m := range matchers {
		idLabel := v.idLabels[m.Name]
		if idLabel == "" || m.Type != labels.MatchEqual || m.Value == "" {
			continue
		}

		// An ID starts with the name, up to the first comma of either.
		prefix, _, _ := strings.Cut(m.Value, ",")
		if stored, err := labels.NewMatcher(labels.MatchRegexp, idLabel, regexp.QuoteMeta(prefix)+".*"); err == nil { // invalid UTF-8 fails
			all = append(all, stored)
		}
	}
	return all
}

func (s *series) addInput(ctx context.Context, stored storage.Series) {
	s.inputs = append(s.inputs, stored)
	_ = membudget.Hold(ctx, bytesPerInput) // a failure cancels ctx, which stops each
}

// hasInput reports whether an input of s has the labels of stored.
func (s *series) hasInput(stored storage.Series) bool {
	for _, in := range s.inputs {
		if labels.Equal(in.Labels(), stored.Labels()) {
			return true
		}
	}
	return false
}

// each calls visit for every pair of a matching view series and a stored series that it includes.
func (c *catalog) each(ctx context.Context, base storage.Querier, hints storage.SelectHints, matchers []*labels.Matcher, visit func(*view, output, storage.Series)) error {
	for _, v := range c.views {
		if !v.named(matchers) {
			continue
		}

		inputHints := hints
		if v.form.isLoad() && hints.Func != metricstore.LabelsOnly {
			inputHints.Start = max(hints.Start, loadWindow) - loadWindow
		}

		for _, selector := range v.selectors {
			set := base.Select(ctx, true, &inputHints, slices.Concat(selector, v.storedMatchers(matchers))...) // the TSDB reorders matchers
			for set.Next() && ctx.Err() == nil {
				for _, o := range v.outputs(set.At().Labels()) {
					if o.matches(matchers) {
						visit(&v, o, set.At())
					}
				}
			}
			if err := errors.Join(set.Err(), ctx.Err()); err != nil {
				return err
			}
		}
	}
	return nil
}
