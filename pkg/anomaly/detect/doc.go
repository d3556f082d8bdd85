// Package detect finds anomalies in one time series, point by point and in constant memory. Each
// point is evaluated before it is learned. The package reads no clock and does no I/O.
//
// # Forecast
//
// The first points are compared with their median and MAD. After that, the most accurate of several
// models gives the forecast: a slow EWMA, a fast EWMA, a linear trend, a detected cycle or a daily
// profile. A weekly profile corrects it on days that differ from the others.
//
// # Score
//
// For Gauge and Untyped series, the forecast errors feed a z-score, a moving average, a run test,
// two EWMA control charts (Roberts 1959) and a variance test. Two more tests find new extremes and
// stuck values. Limits are learned from block maxima (Gumbel 1958) for the configured false-alarm
// rate, so they depend on neither the unit nor the distribution of the series. The score is based on
// the highest ratio of a statistic to its limit.
//
// The other kinds have a known unit, which gives a minimum scale and a minimum effect size. Ratios
// and rates must also pass a binomial or Poisson test, which is valid for small counts. At least two
// of the last five points must deviate in the same direction.
//
// # Scheduled jobs
//
// A burst that has occurred three times at equal intervals of ten minutes to a day is expected at
// its next time, unless it is much higher or longer. After the fourth run, the limits are learned
// again without the runs, so the same burst at another time is an anomaly.
//
// # Anomalies
//
// The baseline is frozen during a large anomaly. An anomaly closes after several normal points, or
// when it has lasted long enough to become the baseline: 4 to 20 hours for a large deviation,
// depending on the history, and less for a small one.
package detect
