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
	Node      int    `json:"node,omitempty"` // 0 means any node; see [Match] for broker 0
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

// RequestDetails is a [Request] with its transactional id, and the offsets and errors of each topic.
type RequestDetails struct {
	Seq, Node, Version                                      int
	API, Client, Group, TransactionalID, State, Error, Rule string
	Topics                                                  []RequestTopic
	_                                                       struct{}
}

// A RequestTopic is the part of a request that concerns one topic.
type RequestTopic struct {
	Topic      string
	Partitions []int
	Offsets    map[int]int64  // what was produced, fetched, committed or looked up, by partition
	Error      string         // the topic's first error
	Errors     map[int]string // by partition
	_          struct{}
}

// An Event is a cluster event, such as a leader change or a member that leaves its group.
type Event struct {
	Seq   int
	Time  time.Time
	Text  string // the wording may change between releases
	Group string
	Kind  string // for a group's event: "joined", "left", "rebalance", "offsets" or "deleted"
	_     struct{}
}

// Requests returns the matching entries of the request log, oldest first. The log keeps the latest 10,000 requests.
func (c *Cluster) Requests(filter Filter) []Request {
	c.t.Helper()
	return requests[Request](c, filter)
}

// RequestDetails is like [Cluster.Requests], but includes offsets, the errors of each topic, and transactional ids.
func (c *Cluster) RequestDetails(filter Filter) []RequestDetails {
	c.t.Helper()
	return requests[RequestDetails](c, filter)
}

func requests[T any](c *Cluster, filter Filter) []T {
	c.t.Helper()
	query := url.Values{}
	for name, value := range c.match.and(filter) {
		query.Set(name, fmt.Sprint(value))
	}
	var log struct{ Requests []T }
	c.Call("GET", "requests?"+query.Encode(), nil, &log)
	return log.Requests
}

// Events returns recent cluster events, oldest first.
func (c *Cluster) Events() []Event {
	c.t.Helper()
	return c.events("events")
}

// GroupEvents returns a group's recent events, such as joins, leaves and rebalances, oldest first.
func (c *Cluster) GroupEvents(group string) []Event {
	c.t.Helper()
	return c.events("events?group=" + url.QueryEscape(group))
}

func (c *Cluster) events(path string) []Event {
	c.t.Helper()
	var list struct{ Events []entry }
	c.Call("GET", path, nil, &list)
	events := make([]Event, len(list.Events))
	for i, e := range list.Events {
		events[i] = Event{Seq: e.Seq, Time: time.UnixMilli(e.Time), Text: e.Text, Group: e.Group, Kind: e.Kind}
	}
	return events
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
		report += "log:\n" + sinceReset(h.program.lastLines())
	}
	return report
}

// sinceReset drops the log lines before the last reset, which belong to earlier tests.
func sinceReset(log string) string {
	reset := max(0, strings.LastIndex(log, "INFO The cluster was reset to "))
	return log[strings.LastIndex(log[:reset], "\n")+1:]
}

// An entry is an event or a request.
type entry struct {
	Request
	Time       int64
	Text, Kind string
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
