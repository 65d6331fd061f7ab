package minikafka

import (
	"fmt"
	"time"
)

// A LinkState says what happens to traffic.
type LinkState string

// The states of a link.
const (
	Up     LinkState = "up"
	Drop   LinkState = "drop"   // silence; what waits arrives after Up
	Refuse LinkState = "refuse" // connections end
)

// A Link is the network of one node. What is zero stays as it is.
type Link struct {
	Clients, Nodes LinkState
	To             map[int]LinkState // what this node sends to that one
}

// A Disk is the storage of one node. What is nil stays as it is: see [Ptr].
type Disk struct {
	Latency *time.Duration // of each write
	Full    *bool          // writes fail
	Failing *bool          // reads fail too
}

func nodePath(node int) string { return fmt.Sprint("nodes/", node) }

// Kill ends a node as kill -9 does.
func (c *Cluster) Kill(node int) {
	c.t.Helper()
	c.Call("PUT", nodePath(node), object{"state": "killed"}, nil)
}

// Stop ends a node in an orderly way.
func (c *Cluster) Stop(node int) {
	c.t.Helper()
	c.Call("PUT", nodePath(node), object{"state": "stopped"}, nil)
}

// Freeze halts a node as SIGSTOP does.
func (c *Cluster) Freeze(node int) {
	c.t.Helper()
	c.Call("PUT", nodePath(node), object{"state": "frozen"}, nil)
}

// Start makes a killed, stopped or frozen node run.
func (c *Cluster) Start(node int) {
	c.t.Helper()
	c.Call("PUT", nodePath(node), object{"state": "running"}, nil)
}

// CutOff drops all traffic of a node, until [Cluster.Reconnect].
func (c *Cluster) CutOff(node int) {
	c.t.Helper()
	c.SetLink(node, Link{Clients: Drop, Nodes: Drop})
}

// Reconnect lifts all faults of a node's link.
func (c *Cluster) Reconnect(node int) {
	c.t.Helper()
	c.SetLink(node, Link{Clients: Up, Nodes: Up, To: map[int]LinkState{}})
}

// SetLink changes a node's network.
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

// SetDisk changes a node's storage.
func (c *Cluster) SetDisk(node int, disk Disk) {
	c.t.Helper()
	body := object{"full": disk.Full, "failing": disk.Failing}
	if disk.Latency != nil {
		body["latency"] = span(*disk.Latency)
	}
	c.Call("PUT", nodePath(node)+"/disk", body, nil)
}

// ZooKeeperDown takes the built-in ZooKeeper server away.
func (c *Cluster) ZooKeeperDown() {
	c.t.Helper()
	c.Call("PUT", "zookeeper", object{"state": "down"}, nil)
}

// ZooKeeperUp brings it back.
func (c *Cluster) ZooKeeperUp() {
	c.t.Helper()
	c.Call("PUT", "zookeeper", object{"state": "up"}, nil)
}

// ZooKeeperExpire ends a node's session with ZooKeeper.
func (c *Cluster) ZooKeeperExpire(node int) {
	c.t.Helper()
	c.Call("POST", "zookeeper/expire", object{"node": node}, nil)
}
