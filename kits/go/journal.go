package minikafka

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// A Filter selects entries of the request log. Every field that is set must match.
type Filter struct {
	API       string `json:"api,omitempty"`
	Topic     string `json:"topic,omitempty"`
	Partition *int   `json:"partition,omitempty"`
	Group     string `json:"group,omitempty"`
	Client    string `json:"client,omitempty"`
	Node      int    `json:"node,omitempty"`
	Error     string `json:"error,omitempty"`
	Rule      string `json:"rule,omitempty"`  // a [Rule.ID]
	Since     int    `json:"since,omitempty"` // the lowest Request.Seq to include
}

// A Request is an entry in the request log.
type Request struct {
	Seq, Node, Version              int
	API, Client, Group, Error, Rule string
	State                           string // "waiting", "answered", "unanswered" or "closed"
	Topics                          []struct {
		Topic      string
		Partitions []int
	}
}

// Requests returns the matching entries of the request log, oldest first. The log keeps the latest 10,000 requests.
func (c *Cluster) Requests(filter Filter) []Request {
	c.t.Helper()
	// The query has the names and the omissions of the filter's JSON.
	text, _ := json.Marshal(filter)
	decoder, fields, query := json.NewDecoder(strings.NewReader(string(text))), object{}, url.Values{}
	decoder.UseNumber()
	c.must(decoder.Decode(&fields))
	for name, value := range fields {
		query.Set(name, fmt.Sprint(value))
	}
	var journal struct{ Requests []Request }
	c.Call("GET", "requests?"+query.Encode(), nil, &journal)
	return journal.Requests
}

// Report returns the failure report: the rules, recent events and requests, and the end of the server log.
func (h *Handle) Report() string {
	report := "minikafka at " + h.URL + "\n" +
		section(h, "rules", func(rule json.RawMessage) string { return string(rule) }) +
		section(h, "events", func(e entry) string { return e.clock() + e.Text }) +
		section(h, "requests", func(e entry) string {
			line := fmt.Sprintf("node %d %s v%d of %s", e.Node, e.API, e.Version, e.Client)
			for _, t := range e.Topics {
				line += fmt.Sprint(" ", t.Topic, t.Partitions)
			}
			if e.Group != "" {
				line += " in " + e.Group
			}
			return e.clock() + strings.TrimSpace(fmt.Sprintf("%s: %s %s %s", line, e.State, e.Error, e.Rule))
		})
	if h.program != nil {
		report += "log:\n" + h.program.lastLines()
	}
	return report
}

// An entry is an event or a request.
type entry struct {
	Request
	Time int64
	Text string
}

func (e entry) clock() string { return time.UnixMilli(e.Time).Format("15:04:05.000 ") }

// section shows the list that a route has under its own name. A dead cluster must not cost the rest of the report.
func section[T any](h *Handle, route string, show func(T) string) string {
	var answer map[string]json.RawMessage
	var items []T
	err := h.call("GET", route, nil, &answer)
	if err == nil {
		err = json.Unmarshal(answer[route], &items)
	}
	var lines []string
	if err != nil {
		lines = append(lines, err.Error())
	}
	for _, item := range last(50, items) {
		lines = append(lines, show(item))
	}
	return route + ":\n" + indented(lines)
}

func last[T any](n int, items []T) []T { return items[max(0, len(items)-n):] }

func indented(lines []string) (text string) {
	for _, line := range lines {
		text += "  " + escaped(line) + "\n"
	}
	return text
}

// escaped keeps a name that a client chose from steering the terminal, or from posing as a line of its own.
func escaped(text string) string {
	var out strings.Builder
	for _, r := range text {
		if unicode.IsGraphic(r) {
			out.WriteRune(r)
		} else {
			out.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		}
	}
	return out.String()
}
