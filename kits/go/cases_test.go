package minikafka_test

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	minikafka "minikafka.invalid/minikafka.git/kits/go"
)

type object = map[string]any

type tableCase struct {
	Name, StartFails, EndFails string
	Options                    struct {
		Brokers, Controllers, Port  int
		FirstBrokerID               *int
		Host, APIs, Snapshot, Apply string
		Racks                       []string
		RackDelayMs                 time.Duration
		Properties                  map[string]string
		SecurityProtocol            string
		SASLMechanism               string
		ZooKeeper, SingleNode       bool
	}
	Steps []step
}

type step struct {
	Do, Name, Topic, API, Client, Group, Error, Method, Path, TransactionalID string
	Node                                                                      *int
	Partition, Partitions, Replicas, After, Times, Count, Bytes               int
	Ms, WithinMs, StaysMs, LatencyMs                                          time.Duration
	Rack, Other                                                               string
	State                                                                     minikafka.LinkState
	ClientIDs                                                                 []string
	DelayMs                                                                   time.Duration
	BytesPerSecond                                                            int64
	Key, Note                                                                 string
	Frame                                                                     []byte
	Optional, Held, RemoveMembers, ExpireProducers                            bool
	Full, WaitForSlowNodes, WaitForAutoCreatedTopics                          *bool
	Clients                                                                   minikafka.LinkState
	Configs                                                                   map[string]string
	Has, Lacks                                                                []string
	To, Gives, Rule                                                           json.RawMessage
	That                                                                      []map[string]json.RawMessage
	Records                                                                   []struct {
		Key, Value  *string
		ValueBase64 []byte
		Headers     []struct{ Key, Value string }
	}
	Offsets []struct {
		Topic     string
		Partition *int
		Offset    json.RawMessage
	}
	Fails *struct {
		Status  int
		Unmet   bool
		Says    string
		Context any
	}
}

func TestCases(t *testing.T) {
	t.Parallel()
	table, err := os.Open("../cases.json")
	wantError(t, err, "")
	defer table.Close()
	var cases []tableCase
	decoder := json.NewDecoder(table)
	decoder.DisallowUnknownFields()
	wantError(t, decoder.Decode(&cases), "")
	for _, c := range cases {
		t.Run(c.Name, func(t *testing.T) {
			t.Parallel()
			own, err := minikafka.Launch(c.options()...)
			if err == nil {
				defer own.Close()
			}
			if wantError(t, err, c.StartFails); err != nil {
				return
			}
			r := runner{t: t, own: own, current: own}
			for _, s := range c.Steps {
				r.check(s)
			}
			wantError(t, own.Close(), c.EndFails)
		})
	}
}

func (c tableCase) options() (options []minikafka.Option) {
	o := c.Options
	add := func(given bool, option minikafka.Option) {
		if given {
			options = append(options, option)
		}
	}
	add(o.Brokers != 0, minikafka.Brokers(o.Brokers))
	add(o.Controllers != 0, minikafka.Controllers(o.Controllers))
	add(o.Racks != nil, minikafka.Racks(o.Racks...))
	add(o.RackDelayMs != 0, minikafka.RackDelay(o.RackDelayMs*time.Millisecond))
	add(o.SecurityProtocol != "", minikafka.SecurityProtocol(o.SecurityProtocol))
	add(o.SASLMechanism != "", minikafka.SASLMechanism(o.SASLMechanism))
	add(o.ZooKeeper, minikafka.ZooKeeper())
	for key, value := range o.Properties {
		add(true, minikafka.Property(key, value))
	}
	add(o.Host != "", minikafka.Host(o.Host))
	add(o.Port != 0, minikafka.Port(o.Port))
	add(o.APIs != "", minikafka.APIs(o.APIs))
	add(o.Snapshot != "", minikafka.FromSnapshot(o.Snapshot))
	add(o.Apply != "", minikafka.Apply(filepath.Join("..", o.Apply)))
	add(o.SingleNode, minikafka.SingleNode())
	if o.FirstBrokerID != nil {
		add(true, minikafka.FirstBrokerID(*o.FirstBrokerID))
	}
	return options
}

type runner struct {
	t            *testing.T
	own, current *minikafka.Handle
	rule         *minikafka.Rule
	pending      net.Conn
}

func (r *runner) check(s step) {
	r.t.Log(s.Do)
	var result any
	err := r.current.Try(func(kafka *minikafka.Cluster) { result = r.do(kafka, s) })
	if s.Fails != nil {
		wantError(r.t, err, s.Fails.Says)
		var problem *minikafka.Error
		if errors.Is(err, minikafka.ErrUnmet) != s.Fails.Unmet ||
			!s.Fails.Unmet && !(errors.As(err, &problem) && problem.Status == s.Fails.Status) {
			r.t.Fatalf("got %#v, want %+v", err, s.Fails)
		}
		if s.Fails.Context != nil && !matches(s.Fails.Context, parse[any](problem.Context)) {
			r.t.Fatalf("got %s, want %v", problem.Context, s.Fails.Context)
		}
		return
	}
	wantError(r.t, err, "")
	if s.Gives != nil {
		got, err := json.Marshal(result)
		wantError(r.t, err, "")
		if !matches(parse[any](s.Gives), parse[any](got)) {
			r.t.Fatalf("got %s, want %s", got, s.Gives)
		}
	}
}

func (r *runner) do(k *minikafka.Cluster, s step) (result any) {
	when := minikafka.When{API: s.API, Topic: s.Topic, Client: s.Client, Group: s.Group, After: s.After, Times: s.Times, Optional: s.Optional}
	match := minikafka.Match{TransactionalID: s.TransactionalID, Key: s.Key}
	if s.Node != nil && *s.Node != 0 {
		when.Node = *s.Node
	} else {
		match.Node = s.Node
	}
	matcher := k.Matching(match)
	switch s.Do {
	case "info":
		return k.Info()
	case "hosts":
		var hosts []string
		for _, address := range k.Bootstrap {
			hosts = append(hosts, strings.Split(address, ":")[0])
		}
		return hosts
	case "subjects":
		response, err := http.Get(k.SchemaRegistryURL() + "/subjects")
		wantError(r.t, err, "")
		defer response.Body.Close()
		wantError(r.t, json.NewDecoder(response.Body).Decode(&result), "")
		return result
	case "settings":
		return k.Client
	case "clusterSettings":
		return k.ClusterSettings()
	case "configure":
		if s.WaitForSlowNodes != nil {
			k.SetWaitForSlowNodes(*s.WaitForSlowNodes)
		}
		if s.WaitForAutoCreatedTopics != nil {
			k.SetWaitForAutoCreatedTopics(*s.WaitForAutoCreatedTopics)
		}
	case "nodeInfo":
		return k.Node(*s.Node)
	case "request":
		if receive(r.t, sendFrame(k.Bootstrap[*s.Node-1], s.Frame)) == "closed" {
			r.t.Fatalf("no response to %s", s.Note)
		}
	case "ping":
		return receive(r.t, send(k.Bootstrap[*s.Node-1], "ping"))
	case "send":
		r.pending = send(k.Bootstrap[*s.Node-1], "ping")
	case "receive":
		return receive(r.t, r.pending)
	case "topic":
		return k.Topic(s.Name, minikafka.TopicSpec{Partitions: s.Partitions, Replicas: s.Replicas, Configs: s.Configs})
	case "deleteTopic":
		k.DeleteTopic(s.Name)
	case "compact":
		return k.Compact(s.Topic)
	case "produce":
		return k.ProduceRecords(s.Topic, s.newRecords()...)
	case "produceMany":
		values := make([]string, s.Count)
		for i := range values {
			values[i] = strings.Repeat("x", s.Bytes)
		}
		k.Produce(s.Topic, values...)
	case "records":
		return shown(k.Records(s.Topic))
	case "countRecords":
		records, size := k.Records(s.Topic), 0
		for _, record := range records {
			size += len(record.Value)
		}
		return object{"count": len(records), "bytes": size}
	case "fail":
		r.rule = matcher.Fail(when, s.Error)
	case "close":
		r.rule = matcher.CloseConnection(when)
	case "loseResponse":
		r.rule = matcher.LoseResponse(when)
	case "delay":
		r.rule = matcher.Delay(when, s.Ms*time.Millisecond)
	case "throttle":
		r.rule = matcher.Throttle(when, s.Ms*time.Millisecond)
	case "hold":
		r.rule = matcher.Hold(when)
	case "removeMember":
		r.rule = matcher.RemoveMember(when)
	case "inject":
		r.rule = k.Inject(parse[object](s.Rule))
	case "hits":
		return k.Hits(r.rule)
	case "release":
		k.Release(r.rule)
	case "expect":
		all := []minikafka.Expectation{minikafka.Within(s.WithinMs * time.Millisecond), minikafka.Stays(s.StaysMs * time.Millisecond)}
		for _, that := range s.That {
			all = append(all, r.expectation(that))
		}
		k.Expect(all...)
	case "requests":
		filter := minikafka.Filter{API: s.API, Client: s.Client, Node: when.Node, Error: s.Error}
		details := matcher.RequestDetails(filter)
		if plain := matcher.Requests(filter); len(plain) != len(details) {
			r.t.Fatalf("Requests gave %v, and RequestDetails %v", plain, details)
		}
		return details
	case "events":
		if s.Group == "" {
			return k.Events()
		}
		return k.GroupEvents(s.Group)
	case "call":
		k.Call(s.Method, s.Path, nil, &result)
	case "leader":
		return k.Leader(s.Topic, s.Partition)
	case "moveLeader":
		k.MoveLeader(s.Topic, s.Partition, parse[int](s.To))
	case "electUncleanLeader":
		k.ElectUncleanLeader(s.Topic, s.Partition, *s.Node)
	case "partition":
		return k.Partition(s.Topic, s.Partition)
	case "shrinkIsr":
		k.ShrinkISR(s.Topic, s.Partition, parse[[]int](s.To)...)
	case "restoreIsr":
		k.RestoreISR(s.Topic, s.Partition)
	case "kill":
		k.Kill(*s.Node)
	case "stop":
		k.Stop(*s.Node)
	case "start":
		k.Start(*s.Node)
	case "freeze":
		k.Freeze(*s.Node)
	case "cutOff":
		k.CutOff(*s.Node)
	case "reconnect":
		k.Reconnect(*s.Node)
	case "link":
		k.SetLink(*s.Node, minikafka.Link{Clients: s.Clients, To: parse[map[int]minikafka.LinkState](s.To)})
	case "disk":
		disk := minikafka.Disk{Full: s.Full}
		if s.LatencyMs != 0 {
			disk.Latency = minikafka.Ptr(s.LatencyMs * time.Millisecond)
		}
		k.SetDisk(*s.Node, disk)
	case "racks":
		return k.Racks()
	case "cutOffRack":
		return k.CutOffRack(s.Rack)
	case "reconnectRack":
		return k.ReconnectRack(s.Rack)
	case "linkRack":
		return k.SetRackLink(s.Rack, s.State)
	case "placeClients":
		return k.PlaceClients(s.Rack, s.ClientIDs...)
	case "setRackDelay":
		return k.SetRackDelay(s.Rack, s.Other, s.DelayMs*time.Millisecond)
	case "setRackRate":
		return k.SetRackRate(s.Rack, s.Other, s.BytesPerSecond)
	case "group":
		return k.Group(s.Group)
	case "rebalance":
		return k.Rebalance(s.Group)
	case "setOffsets":
		if s.RemoveMembers {
			return k.RemoveMembersAndSetOffsets(s.Group, s.newOffsets()...)
		}
		return k.SetOffsets(s.Group, s.newOffsets()...)
	case "deleteGroup":
		k.DeleteGroup(s.Group)
	case "moveCoordinator":
		k.MoveCoordinator(s.Group, parse[int](s.To))
	case "expire":
		k.Expire(s.Group)
	case "fence":
		k.Fence(s.TransactionalID)
	case "advance":
		if s.ExpireProducers {
			return k.AdvanceAndExpireProducers(s.Ms * time.Millisecond)
		}
		return k.Advance(s.Ms * time.Millisecond)
	case "holdSessions":
		k.HoldSessions(s.Held)
	case "snapshot":
		k.Snapshot(s.Name)
	case "saveSnapshot":
		file := filepath.Join(r.t.TempDir(), "snapshot.tar")
		k.SaveSnapshot(s.Name, file)
		tar, err := os.ReadFile(file)
		wantError(r.t, err, "")
		return string(tar[257:262])
	case "reset":
		if s.To == nil {
			k.Reset()
		} else {
			k.ResetTo(parse[string](s.To))
		}
	case "zookeeperDown":
		k.ZooKeeperDown()
	case "zookeeperUp":
		k.ZooKeeperUp()
	case "zookeeperExpire":
		k.ZooKeeperExpire(*s.Node)
	case "attach":
		var err error
		r.current, err = minikafka.Dial(k.URL)
		wantError(r.t, err, "")
	case "detach":
		wantError(r.t, r.current.Close(), "")
		r.current = r.own
	case "report":
		report := k.Report()
		wantText(r.t, report, s.Has...)
		for _, part := range s.Lacks {
			if strings.Contains(report, part) {
				r.t.Fatalf("%q is in:\n%s", part, report)
			}
		}
	default:
		r.t.Fatalf("unknown step %s", s.Do)
	}
	return result
}

func (r *runner) expectation(that map[string]json.RawMessage) (e minikafka.Expectation) {
	switch {
	case that["rule"] != nil:
		return minikafka.Fired(r.rule, parse[int](that["hits"]))
	case that["requests"] != nil:
		e = minikafka.Requests(parse[minikafka.Filter](that["requests"]), parse[int](that["count"]))
		if node := parse[minikafka.Match](that["requests"]).Node; node != nil {
			e = e.OnNode(*node)
		}
		if id := parse[minikafka.Match](that["requests"]).TransactionalID; id != "" {
			return e.TransactionalID(id)
		}
		return e
	case that["node"] != nil:
		return minikafka.Node(parse[int](that["node"])).State(parse[string](that["state"]))
	case that["transaction"] != nil:
		return minikafka.Transaction(parse[string](that["transaction"])).State(parse[string](that["state"]))
	case that["client"] != nil:
		e = minikafka.Client(parse[string](that["client"]))
	case that["group"] != nil:
		e = minikafka.Group(parse[string](that["group"]))
	default:
		e = minikafka.Topic(parse[string](that["topic"]))
	}
	for field, value := range that {
		number := map[string]func(int) minikafka.Expectation{
			"partition": e.Partition, "records": e.Records, "start": e.Start, "end": e.End, "leader": e.Leader,
			"members": e.Members, "lag": e.Lag, "committed": e.Committed,
		}[field]
		switch {
		case field == "group", field == "client":
		case field == "topic":
			e = e.Topic(parse[string](value))
		case field == "state":
			e = e.State(parse[string](value))
		case field == "reading":
			e = e.Reading(parse[bool](value))
		case field == "readsOwnRack":
			e = e.ReadsOwnRack(parse[bool](value))
		case field == "survivesRackLoss":
			e = e.SurvivesRackLoss(parse[bool](value))
		case field == "isr":
			e = e.ISR(parse[[]int](value)...)
		case number == nil:
			r.t.Fatalf("unknown field %s", field)
		case bytes.HasPrefix(value, []byte("{")):
			limits := parse[struct{ AtLeast, AtMost int }](value)
			e = number(limits.AtLeast).UpTo(limits.AtMost)
		default:
			e = number(parse[int](value))
		}
	}
	return e
}

func (s step) newRecords() (records []minikafka.NewRecord) {
	for _, r := range s.Records {
		record := minikafka.NewRecord{Value: r.ValueBase64}
		if r.Key != nil {
			record.Key = []byte(*r.Key)
		}
		if r.Value != nil {
			record.Value = []byte(*r.Value)
		}
		for _, h := range r.Headers {
			record.Headers = append(record.Headers, minikafka.Header{Key: h.Key, Value: []byte(h.Value)})
		}
		records = append(records, record)
	}
	return records
}

func (s step) newOffsets() (offsets []minikafka.NewOffset) {
	for _, o := range s.Offsets {
		var offset minikafka.NewOffset
		switch string(o.Offset) {
		case `"earliest"`:
			offset = minikafka.Earliest(o.Topic)
		case `"latest"`:
			offset = minikafka.Latest(o.Topic)
		default:
			offset = minikafka.OffsetAt(o.Topic, parse[int64](o.Offset))
		}
		if o.Partition != nil {
			offset = offset.Partition(*o.Partition)
		}
		offsets = append(offsets, offset)
	}
	return offsets
}

func shown(records []minikafka.Record) []object {
	text := func(b []byte) any {
		if b == nil {
			return nil
		}
		return string(b)
	}
	all := []object{}
	for _, r := range records {
		headers := []object{}
		for _, h := range r.Headers {
			headers = append(headers, object{"key": h.Key, "value": text(h.Value)})
		}
		all = append(all, object{
			"offset": r.Offset, "key": text(r.Key), "value": text(r.Value), "headers": headers,
			"valueBase64": base64.StdEncoding.EncodeToString(r.Value),
		})
	}
	return all
}

// matches ignores the case of names, since Go's fields are capitalised.
func matches(want, got any) bool {
	switch want := want.(type) {
	case object:
		fields, ok := got.(object)
		for name, value := range want {
			found := false
			for field, has := range fields {
				found = found || strings.EqualFold(name, field) && matches(value, has)
			}
			ok = ok && found
		}
		return ok && (len(want) > 0 || len(fields) == 0)
	case []any:
		items, ok := got.([]any)
		ok = ok && len(items) == len(want)
		for i := range want {
			ok = ok && matches(want[i], items[i])
		}
		return ok
	}
	return want == got
}

func parse[T any](text []byte) (value T) {
	if err := json.Unmarshal(text, &value); err != nil {
		panic(err)
	}
	return value
}

// send sends ApiVersions 0. It returns nil if the connection is refused.
func send(address, client string) net.Conn {
	return sendFrame(address, append([]byte{0, 0, 0, byte(10 + len(client)), 0, 18, 0, 0, 0, 0, 0, 1, 0, byte(len(client))}, client...))
}

func sendFrame(address string, frame []byte) net.Conn {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return nil
	}
	// A failed write shows in receive.
	_, _ = conn.Write(frame)
	return conn
}

func receive(t *testing.T, conn net.Conn) any {
	if conn == nil {
		return "closed"
	}
	t.Cleanup(func() { conn.Close() })
	wantError(t, conn.SetDeadline(time.Now().Add(time.Minute)), "")
	var head [10]byte
	if _, err := io.ReadFull(conn, head[:]); os.IsTimeout(err) {
		t.Fatal(err)
	} else if err != nil {
		return "closed"
	}
	return int16(binary.BigEndian.Uint16(head[8:]))
}

// wantError wants an error that says this, or no error if says is empty.
func wantError(t *testing.T, err error, says string) {
	t.Helper()
	if (err == nil) != (says == "") || err != nil && !strings.Contains(err.Error(), says) {
		t.Fatalf("got the error %v, want %q", err, says)
	}
}

func wantText(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Fatalf("%q is missing in:\n%s", part, text)
		}
	}
}
