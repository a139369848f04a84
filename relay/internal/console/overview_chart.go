package console

import (
	"fmt"
	"math"
	"time"

	"github.com/postrider/postrider/relay/internal/ops/overview"
)

// The size of a chart's viewBox. Labels are HTML, so the plot can stretch to any width.
const chartWidth, chartHeight = 600, 200

type chart struct {
	Name        string // part of its message keys
	Top, Middle string // axis labels
	Span        time.Duration
	Empty       bool
	Series      []series
}

type series struct {
	Name   string // CSS class, and part of its message key
	Latest string
	Path   string
	Dots   string // a path of the points that have no neighbor
	value  func(*overview.Point) *float64
}

func trafficCharts(history []overview.Point, l locale) []chart {
	return []chart{
		plot("throughput", history, 1, formatNumber,
			series{Name: "sent", value: func(p *overview.Point) *float64 { return &p.Sent }},
			series{Name: "failed", value: func(p *overview.Point) *float64 { return &p.Failed }}),
		plot("latency", history, .01, l.formatLatency,
			series{Name: "p50", value: func(p *overview.Point) *float64 { return p.P50 }},
			series{Name: "p99", value: func(p *overview.Point) *float64 { return p.P99 }}),
	}
}

// formatLatency stays in seconds, because whole minutes would mislabel the axis.
func (l locale) formatLatency(v any) string {
	if seconds, ok := indirect(v).(float64); ok && seconds >= 1 {
		return l.translate("unit.seconds", formatNumber(seconds))
	}
	return l.formatDuration(v)
}

// plot draws the newest point at the right edge. The vertical axis reaches at least minTop.
func plot(name string, history []overview.Point, minTop float64, format func(any) string, lines ...series) chart {
	peak := 0.0
	for _, line := range lines {
		for i := range history {
			if v := line.value(&history[i]); v != nil {
				peak = max(peak, *v)
			}
		}
	}
	top := axisTop(max(peak, minTop))
	span := min((time.Duration(len(history))*overview.Step).Truncate(time.Minute)+time.Minute, overview.Window)
	step := chartWidth * overview.Step.Seconds() / span.Seconds()
	for n, line := range lines {
		var path, dots []byte
		var previous *float64
		for i := range history {
			v := line.value(&history[i])
			if v != nil {
				x, y := int(chartWidth-step*float64(len(history)-1-i)), int(chartHeight*(1-*v/top))
				segment := "L%d %d"
				if previous == nil {
					segment = "M%d %dh0"
					if i == len(history)-1 || line.value(&history[i+1]) == nil {
						dots = fmt.Appendf(dots, segment, x, y)
					}
				}
				path = fmt.Appendf(path, segment, x, y)
			}
			previous = v
		}
		lines[n].Path, lines[n].Dots, lines[n].Latest = string(path), string(dots), format(previous)
	}
	return chart{Name: name, Top: format(top), Middle: format(top / 2), Span: span, Empty: peak == 0, Series: lines}
}

// axisTop rounds up to a number whose half is round too.
func axisTop(peak float64) float64 {
	unit := math.Pow(10, math.Floor(math.Log10(peak)))
	if peak <= unit {
		return unit
	}
	return math.Ceil(peak/unit/2) * 2 * unit
}
