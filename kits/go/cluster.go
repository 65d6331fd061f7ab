package minikafka

import (
	"net/url"
	"os"
	"time"
)

// Info says how a cluster is.
type Info struct {
	Mode       string // "kraft" or "zookeeper"
	Controller *int   // nil if it has none
	Nodes      []NodeInfo
}

// NodeInfo says how a node is.
type NodeInfo struct {
	ID                            int
	State, Address, Rack, Failure string
}

// Aged counts what [Cluster.Advance] has done.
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

// MoveCoordinator makes a node the coordinator of a group. Other groups may move along.
func (c *Cluster) MoveCoordinator(group string, node int) {
	c.t.Helper()
	c.Call("PUT", "groups/"+url.PathEscape(group), object{"coordinator": node}, nil)
}

// Expire ends the sessions of all members of a group.
func (c *Cluster) Expire(group string) {
	c.t.Helper()
	c.Call("POST", "groups/"+url.PathEscape(group)+"/expire", object{}, nil)
}

// ExpireMember ends the session of one member, by its member id, client id or instance id.
func (c *Cluster) ExpireMember(group, member string) {
	c.t.Helper()
	c.Call("POST", "groups/"+url.PathEscape(group)+"/expire", object{"member": member}, nil)
}

// Fence fences a producer, and aborts its open transaction.
func (c *Cluster) Fence(transactionalID string) {
	c.t.Helper()
	c.Call("POST", "producers/fence", object{"transactionalId": transactionalID}, nil)
}

// Advance makes records, offsets and transactions older. Live clients notice nothing.
func (c *Cluster) Advance(by time.Duration) (aged Aged) {
	c.t.Helper()
	c.Call("POST", "clock/advance", object{"by": span(by)}, &aged)
	return aged
}

// HoldSessions keeps members of groups from timing out, as at a breakpoint, or lets them again.
func (c *Cluster) HoldSessions(held bool) {
	c.t.Helper()
	sessions := "running"
	if held {
		sessions = "held"
	}
	c.Call("PUT", "clock", object{"sessions": sessions}, nil)
}

// Snapshot keeps the cluster's data under a name, for [Cluster.ResetTo] and [Cluster.SaveSnapshot].
func (c *Cluster) Snapshot(name string) {
	c.t.Helper()
	c.Call("POST", "snapshots", object{"name": name}, nil)
}

// SaveSnapshot writes a snapshot that was taken to a file, for [FromSnapshot].
func (c *Cluster) SaveSnapshot(name, file string) {
	c.t.Helper()
	var tar []byte
	c.Call("GET", "snapshots/"+url.PathEscape(name)+".tar", nil, &tar)
	c.must(os.WriteFile(file, tar, 0o600))
}

// Reset makes the cluster as it was when it became ready: all nodes run, without rules or faults.
func (c *Cluster) Reset() {
	c.t.Helper()
	c.Call("POST", "reset", object{}, nil)
}

// ResetTo is [Cluster.Reset] with the data of a snapshot.
func (c *Cluster) ResetTo(snapshot string) {
	c.t.Helper()
	c.Call("POST", "reset", object{"to": snapshot}, nil)
}
