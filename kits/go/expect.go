package minikafka

import (
	"errors"
	"fmt"
	"maps"
	"time"
)

// ErrUnmet is in the error that [Handle.Try] returns for a [Cluster.Expect] that did not hold.
var ErrUnmet = errors.New("minikafka: expectation not met")

// An Expectation is a subject with what should hold for it, or a time. Its methods return changed copies.
type Expectation struct {
	subject, timing object
	number          string // the field that OrMore and UpTo widen
	least           int
}

// Expect fails unless all expectations hold together. It looks once, unless one of them is [Within].
//
//	kafka.Expect(minikafka.Group("billing").Lag(0), minikafka.Within(5*time.Second))
func (c *Cluster) Expect(expectations ...Expectation) {
	c.t.Helper()
	body, that := object{}, []object{}
	for _, e := range expectations {
		maps.Copy(body, e.timing)
		if e.subject != nil {
			that = append(that, e.subject)
		}
	}
	body["that"] = that
	err := c.call("POST", "expect", body, nil)
	if problem := (*Error)(nil); errors.As(err, &problem) && problem.Status == 409 {
		err = fmt.Errorf("%w: %s", ErrUnmet, escaped(problem.Detail))
	}
	c.must(err)
}

// Within waits at most so long for the other expectations.
func Within(d time.Duration) Expectation { return Expectation{timing: object{"within": span(d)}} }

// Stays wants the other expectations to go on holding for so long, which finds work that is done twice.
func Stays(d time.Duration) Expectation { return Expectation{timing: object{"stays": span(d)}} }

// Topic is a subject for Partition, Records, Start, End, Leader and ISR.
func Topic(name string) Expectation { return Expectation{}.with("topic", name) }

// Group is a subject for Topic, Partition, State, Members, Lag and Committed.
func Group(id string) Expectation { return Expectation{}.with("group", id) }

// Node is a subject for State.
func Node(id int) Expectation { return Expectation{}.with("node", id) }

// Transaction is a subject for State.
func Transaction(transactionalID string) Expectation {
	return Expectation{}.with("transaction", transactionalID)
}

// Requests wants n requests in the journal that match.
func Requests(filter Filter, n int) Expectation {
	return Expectation{}.with("requests", filter).amount("count", n)
}

// Fired wants a rule that still exists to have n hits.
func Fired(rule *Rule, n int) Expectation {
	return Expectation{}.with("rule", rule.id).amount("hits", n)
}

// Topic narrows a group to one topic.
func (e Expectation) Topic(name string) Expectation { return e.with("topic", name) }

// Partition narrows a topic to one partition.
func (e Expectation) Partition(index int) Expectation { return e.with("partition", index) }

// Records is the number of committed records.
func (e Expectation) Records(n int) Expectation { return e.amount("records", n) }

// Start is the log's first offset.
func (e Expectation) Start(offset int) Expectation { return e.amount("start", offset) }

// End is the log's end offset.
func (e Expectation) End(offset int) Expectation { return e.amount("end", offset) }

// Leader is the node that leads the partition.
func (e Expectation) Leader(node int) Expectation { return e.with("leader", node) }

// ISR has the replicas that are in sync.
func (e Expectation) ISR(nodes ...int) Expectation { return e.with("isr", append([]int{}, nodes...)) }

// State is that of a group, a node or a transaction, such as "Stable" or "running".
func (e Expectation) State(state string) Expectation { return e.with("state", state) }

// Members is the size of the group.
func (e Expectation) Members(n int) Expectation { return e.amount("members", n) }

// Lag is how far the group's commits are behind.
func (e Expectation) Lag(n int) Expectation { return e.amount("lag", n) }

// Committed is the group's committed offset.
func (e Expectation) Committed(offset int) Expectation { return e.amount("committed", offset) }

// OrMore makes the number before it a lower limit, as one that keeps growing needs: Records(1).OrMore().
func (e Expectation) OrMore() Expectation { return e.with(e.number, object{"atLeast": e.least}) }

// UpTo makes the number before it the start of a range: Records(1).UpTo(5).
func (e Expectation) UpTo(most int) Expectation {
	return e.with(e.number, object{"atLeast": e.least, "atMost": most})
}

func (e Expectation) amount(field string, n int) Expectation {
	e.number, e.least = field, n
	return e.with(field, n)
}

func (e Expectation) with(field string, value any) Expectation {
	subject := object{}
	maps.Copy(subject, e.subject)
	subject[field] = value
	e.subject = subject
	return e
}
