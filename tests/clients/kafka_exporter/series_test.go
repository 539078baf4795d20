// Parses and compares Prometheus series.

package main

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"sort"
	"strconv"
	"strings"
	"testing"
)

// series maps a metric name and its sorted labels, as kafka_exporter names them, to the sample value.
type series map[string]float64

// The only kafka_ metric that describes the exporter instead of the cluster.
const exporterBuildInfo = "kafka_exporter_build_info"

var label = regexp.MustCompile(`([a-z_]+)="((?:[^"\\]|\\.)*)"`)

func (s series) add(family string, value float64, labels ...string) {
	pairs := make([]string, 0, len(labels)/2)
	for i := 0; i < len(labels); i += 2 {
		pairs = append(pairs, fmt.Sprintf("%s=%q", labels[i], labels[i+1]))
	}
	sort.Strings(pairs)
	s[family+"{"+strings.Join(pairs, ",")+"}"] = value
}

// scrape returns the kafka_ samples at url. A non-nil families restricts the result to those families.
func scrape(t *testing.T, url string, families map[string]bool) series {
	t.Helper()
	response, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s %v\n%s", url, response.Status, err, text)
	}
	samples := series{}
	for _, line := range strings.Split(string(text), "\n") {
		end := strings.LastIndexByte(line, ' ')
		if !strings.HasPrefix(line, "kafka_") || end < 0 {
			continue
		}
		family, _, _ := strings.Cut(line[:end], "{")
		if family == exporterBuildInfo || (families != nil && !families[family]) {
			continue
		}
		value, err := strconv.ParseFloat(line[end+1:], 64)
		if err != nil {
			t.Fatalf("%s: %q: %v", url, line, err)
		}
		var labels []string
		for _, pair := range label.FindAllStringSubmatch(line[:end], -1) {
			text, err := strconv.Unquote(`"` + pair[2] + `"`)
			if err != nil {
				t.Fatalf("%s: %q: %v", url, line, err)
			}
			labels = append(labels, pair[1], text)
		}
		samples.add(family, value, labels...)
	}
	return samples
}

func (s series) families() map[string]bool {
	families := map[string]bool{}
	for name := range s {
		family, _, _ := strings.Cut(name, "{")
		families[family] = true
	}
	return families
}

// differences describes each series that is missing, unexpected or has a different value.
func differences(expected, actual series) []string {
	var lines []string
	for name, value := range expected {
		if other, ok := actual[name]; !ok {
			lines = append(lines, fmt.Sprintf("%s is missing, expected %v", name, value))
		} else if other != value {
			lines = append(lines, fmt.Sprintf("%s: expected %v, got %v", name, value, other))
		}
	}
	for name, value := range actual {
		if _, ok := expected[name]; !ok {
			lines = append(lines, fmt.Sprintf("%s is unexpected, with value %v", name, value))
		}
	}
	sort.Strings(lines)
	return lines
}
