package minikafka

import "net/url"

// GroupInfo describes the current state of a group.
type GroupInfo struct {
	Kind        string // "classic", "consumer", "share" or "streams"
	State       string // Kafka's name, such as "Stable" or "Empty"
	Coordinator int
	Members     []MemberInfo
	Offsets     []GroupOffset
	Lag         *int64 // nil if any partition's lag is unknown or negative
	_           struct{}
}

// MemberInfo describes a member of a group.
type MemberInfo struct {
	Member, Client, Instance, Host string
	Assignment                     map[string][]int // partitions by topic
	_                              struct{}
}

// A GroupOffset is a group's progress in one partition.
type GroupOffset struct {
	Topic     string
	Partition int
	Committed *int64 // nil if nothing is committed
	End       *int64 // the high watermark; nil if the leader is not running
	Lag       *int64 // nil if unknown, and negative if Committed is beyond End
	_         struct{}
}

// A NewOffset is an offset for [Cluster.SetOffsets]. It applies to all partitions of its topic, unless you add
// [NewOffset.Partition].
type NewOffset struct {
	topic     string
	partition *int
	offset    any
}

// OffsetAt returns this offset in a topic.
func OffsetAt(topic string, offset int64) NewOffset { return NewOffset{topic: topic, offset: offset} }

// Earliest returns the start of a topic.
func Earliest(topic string) NewOffset { return NewOffset{topic: topic, offset: "earliest"} }

// Latest returns the end of a topic.
func Latest(topic string) NewOffset { return NewOffset{topic: topic, offset: "latest"} }

// Partition returns a copy that applies only to one partition.
func (o NewOffset) Partition(index int) NewOffset {
	o.partition = &index
	return o
}

func groupPath(group string) string { return "groups/" + url.PathEscape(group) }

// Group returns a group's state, members and offsets.
func (c *Cluster) Group(group string) (info GroupInfo) {
	c.t.Helper()
	c.Call("GET", groupPath(group), nil, &info)
	return info
}

// Rebalance starts a rebalance without removing any member.
func (c *Cluster) Rebalance(group string) (info GroupInfo) {
	c.t.Helper()
	c.Call("POST", groupPath(group)+"/rebalance", object{}, &info)
	return info
}

// SetOffsets sets committed offsets. As in Kafka, it fails while the group has members.
func (c *Cluster) SetOffsets(group string, offsets ...NewOffset) GroupInfo {
	c.t.Helper()
	return c.putOffsets(group, offsets, false)
}

// RemoveMembersAndSetOffsets removes all members and sets committed offsets. Running consumers rejoin and continue
// from there.
func (c *Cluster) RemoveMembersAndSetOffsets(group string, offsets ...NewOffset) GroupInfo {
	c.t.Helper()
	return c.putOffsets(group, offsets, true)
}

func (c *Cluster) putOffsets(group string, offsets []NewOffset, removeMembers bool) (info GroupInfo) {
	c.t.Helper()
	entries := make([]object, len(offsets))
	for i, o := range offsets {
		entries[i] = object{"topic": o.topic, "offset": o.offset}
		if o.partition != nil {
			entries[i]["partition"] = o.partition
		}
	}
	c.Call("PUT", groupPath(group)+"/offsets", object{"offsets": entries, "removeMembers": removeMembers}, &info)
	return info
}

// DeleteGroup deletes a group with its offsets. It fails while the group has members.
func (c *Cluster) DeleteGroup(group string) {
	c.t.Helper()
	c.Call("DELETE", groupPath(group), nil, nil)
}

// MoveCoordinator makes a node the group's coordinator. Groups in the same __consumer_offsets partition move too.
func (c *Cluster) MoveCoordinator(group string, node int) {
	c.t.Helper()
	c.Call("PUT", groupPath(group), object{"coordinator": node}, nil)
}

// Expire expires the sessions of all members of a group, which forces a rebalance.
func (c *Cluster) Expire(group string) {
	c.t.Helper()
	c.Call("POST", groupPath(group)+"/expire", object{}, nil)
}

// ExpireMember expires the sessions of the members with this member id, client id or instance id.
func (c *Cluster) ExpireMember(group, member string) {
	c.t.Helper()
	c.Call("POST", groupPath(group)+"/expire", object{"member": member}, nil)
}
