package minikafka

import (
	"fmt"
	"time"
)

// A LinkState determines what happens to traffic on a network link.
type LinkState string

// The states of a link.
const (
	Up     LinkState = "up"
	Drop   LinkState = "drop"   // traffic stalls until the link is Up again
	Refuse LinkState = "refuse" // connections are closed
)

// A Link describes a node's network faults. Fields with zero values are left unchanged.
type Link struct {
	Clients, Nodes LinkState
	To             map[int]LinkState // one-way faults, by destination node id
}

// A Disk describes a node's disk faults. Nil fields are left unchanged; use [Ptr] to set one.
type Disk struct {
	Latency *time.Duration // added to every write
	Full    *bool          // writes fail
	Failing *bool          // reads and writes fail
}

func nodePath(node int) string { return fmt.Sprint("nodes/", node) }

// Node returns a node's state and address.
func (c *Cluster) Node(node int) (info NodeInfo) {
	c.t.Helper()
	c.Call("GET", nodePath(node), nil, &info)
	return info
}

// Kill stops a node abruptly, like kill -9.
func (c *Cluster) Kill(node int) {
	c.t.Helper()
	c.Call("PUT", nodePath(node), object{"state": "killed"}, nil)
}

// Stop shuts a node down gracefully.
func (c *Cluster) Stop(node int) {
	c.t.Helper()
	c.Call("PUT", nodePath(node), object{"state": "stopped"}, nil)
}

// Freeze suspends a node, like SIGSTOP. Its connections stay open, but it does not respond.
func (c *Cluster) Freeze(node int) {
	c.t.Helper()
	c.Call("PUT", nodePath(node), object{"state": "frozen"}, nil)
}

// Start restarts a killed or stopped node, or resumes a frozen one.
func (c *Cluster) Start(node int) {
	c.t.Helper()
	c.Call("PUT", nodePath(node), object{"state": "running"}, nil)
}

// CutOff blocks a node's traffic with clients and other nodes until [Cluster.Reconnect].
func (c *Cluster) CutOff(node int) {
	c.t.Helper()
	c.SetLink(node, Link{Clients: Drop, Nodes: Drop})
}

// Reconnect clears all of a node's network faults.
func (c *Cluster) Reconnect(node int) {
	c.t.Helper()
	c.SetLink(node, Link{Clients: Up, Nodes: Up, To: map[int]LinkState{}})
}

// SetLink injects or clears network faults on a node.
func (c *Cluster) SetLink(node int, link Link) {
	c.t.Helper()
	body := object{}
	if link.Clients != "" {
		body["clients"] = link.Clients
	}
	if link.Nodes != "" {
		body["nodes"] = link.Nodes
	}
	if link.To != nil {
		body["to"] = link.To
	}
	c.Call("PUT", nodePath(node)+"/link", body, nil)
}

// SetDisk injects or clears disk faults on a node.
func (c *Cluster) SetDisk(node int, disk Disk) {
	c.t.Helper()
	body := object{"full": disk.Full, "failing": disk.Failing}
	if disk.Latency != nil {
		body["latency"] = span(*disk.Latency)
	}
	c.Call("PUT", nodePath(node)+"/disk", body, nil)
}

// ZooKeeperDown stops the built-in ZooKeeper server.
func (c *Cluster) ZooKeeperDown() {
	c.t.Helper()
	c.Call("PUT", "zookeeper", object{"state": "down"}, nil)
}

// ZooKeeperUp restarts the built-in ZooKeeper server.
func (c *Cluster) ZooKeeperUp() {
	c.t.Helper()
	c.Call("PUT", "zookeeper", object{"state": "up"}, nil)
}

// ZooKeeperExpire expires a node's ZooKeeper session.
func (c *Cluster) ZooKeeperExpire(node int) {
	c.t.Helper()
	c.Call("POST", "zookeeper/expire", object{"node": node}, nil)
}
