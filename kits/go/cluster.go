package minikafka

import (
	"net/url"
	"os"
	"time"
)

// Info describes the current state of a cluster.
type Info struct {
	Mode       string // "kraft" or "zookeeper"
	Controller *int   // nil if there is no active controller
	Nodes      []NodeInfo
}

// NodeInfo describes the current state of a node.
type NodeInfo struct {
	ID                            int
	State, Address, Rack, Failure string
}

// Aged counts what [Cluster.Advance] deleted, compacted or expired.
type Aged struct {
	SegmentsDeleted, PartitionsCompacted, OffsetsExpired, GroupsDeleted           int
	TransactionsAborted, ProducersExpired, TransactionalIDsExpired, TokensExpired int
}

// Info returns the mode, the controller and the nodes.
func (c *Cluster) Info() (info Info) {
	c.t.Helper()
	c.Call("GET", "cluster", nil, &info)
	return info
}

// ClusterSettings says where a cluster is more lenient than Apache Kafka. See [Cluster.SetWaitForSlowNodes] and
// [Cluster.SetWaitForAutoCreatedTopics].
type ClusterSettings struct {
	WaitForSlowNodes, WaitForAutoCreatedTopics bool
	_                                          struct{}
}

// ClusterSettings returns the current settings.
func (c *Cluster) ClusterSettings() (settings ClusterSettings) {
	c.t.Helper()
	c.Call("GET", "settings", nil, &settings)
	return settings
}

// SetWaitForSlowNodes sets whether an unresponsive broker is treated as slow (the default), or as dead as in Apache Kafka.
func (c *Cluster) SetWaitForSlowNodes(wait bool) {
	c.t.Helper()
	c.Call("PUT", "settings", object{"waitForSlowNodes": wait}, nil)
}

// SetWaitForAutoCreatedTopics sets whether the first Metadata response for an auto-created topic has leaders (the
// default), or an error as in Apache Kafka.
func (c *Cluster) SetWaitForAutoCreatedTopics(wait bool) {
	c.t.Helper()
	c.Call("PUT", "settings", object{"waitForAutoCreatedTopics": wait}, nil)
}

// Fence fences a producer, and aborts its open transaction.
func (c *Cluster) Fence(transactionalID string) {
	c.t.Helper()
	c.Call("POST", "producers/fence", object{"transactionalId": transactionalID}, nil)
}

// Advance ages existing records, offsets and transactions. Heartbeats and timestamps are unaffected.
func (c *Cluster) Advance(by time.Duration) (aged Aged) {
	c.t.Helper()
	c.Call("POST", "clock/advance", object{"by": span(by)}, &aged)
	return aged
}

// AdvanceAndExpireProducers is like [Cluster.Advance], but a running producer whose transactional id expires gets
// Kafka's fatal error.
func (c *Cluster) AdvanceAndExpireProducers(by time.Duration) (aged Aged) {
	c.t.Helper()
	c.Call("POST", "clock/advance", object{"by": span(by), "producers": "expire"}, &aged)
	return aged
}

// HoldSessions suspends or resumes the timeouts of group members, for example while you are at a breakpoint.
func (c *Cluster) HoldSessions(held bool) {
	c.t.Helper()
	sessions := "running"
	if held {
		sessions = "held"
	}
	c.Call("PUT", "clock", object{"sessions": sessions}, nil)
}

// Snapshot saves the cluster's data in memory, for use with [Cluster.ResetTo] and [Cluster.SaveSnapshot].
func (c *Cluster) Snapshot(name string) {
	c.t.Helper()
	c.Call("POST", "snapshots", object{"name": name}, nil)
}

// SaveSnapshot writes an existing snapshot to a tar file that [FromSnapshot] can load.
func (c *Cluster) SaveSnapshot(name, file string) {
	c.t.Helper()
	var tar []byte
	c.Call("GET", "snapshots/"+url.PathEscape(name)+".tar", nil, &tar)
	c.must(os.WriteFile(file, tar, 0o600))
}

// Reset restores the cluster's initial state, starts all nodes, and clears all rules and faults.
func (c *Cluster) Reset() {
	c.t.Helper()
	c.Call("POST", "reset", object{}, nil)
}

// ResetTo is like [Cluster.Reset], but restores the named snapshot.
func (c *Cluster) ResetTo(snapshot string) {
	c.t.Helper()
	c.Call("POST", "reset", object{"to": snapshot}, nil)
}
