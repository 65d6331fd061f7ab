package minikafka

import (
	"bytes"
	"encoding/json"
	"maps"
	"time"
)

// A Match has conditions that apply in addition to those of a [When] or a [Filter]. See [Cluster.Matching].
type Match struct {
	TransactionalID string `json:"transactionalId,omitempty"`
	Key             string `json:"key,omitempty"`  // the key of a record in a Produce request; only for rules
	Node            *int   `json:"node,omitempty"` // unlike When.Node and Filter.Node, this can select broker 0
	_               struct{}
}

// A Matcher has the methods of [Cluster] that select requests.
type Matcher interface {
	Fail(when When, errorName string) *Rule
	CloseConnection(when When) *Rule
	LoseResponse(when When) *Rule
	Delay(when When, d time.Duration) *Rule
	Throttle(when When, d time.Duration) *Rule
	Hold(when When) *Rule
	RemoveMember(when When) *Rule
	Requests(filter Filter) []Request
	RequestDetails(filter Filter) []RequestDetails

	addRule(when When, then object) *Rule // unexported, so that the interface can grow
}

// Matching narrows rules and request log queries to a transactional id, a record key or a node.
//
//	kafka.Matching(minikafka.Match{Key: "7"}).LoseResponse(minikafka.When{API: "Produce", Times: 1})
func (c *Cluster) Matching(match Match) Matcher {
	return &Cluster{Handle: c.Handle, t: c.t, match: match}
}

// and returns the JSON fields of m together with those of a When or a Filter.
func (m Match) and(selector any) object {
	all := object{}
	for _, part := range []any{selector, m} {
		// These have only strings and numbers, so neither step can fail.
		text, _ := json.Marshal(part)
		decoder, fields := json.NewDecoder(bytes.NewReader(text)), object{}
		decoder.UseNumber()
		_ = decoder.Decode(&fields)
		maps.Copy(all, fields)
	}
	return all
}
