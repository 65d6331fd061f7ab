package minikafka_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	minikafka "minikafka.invalid/minikafka.git/kits/go"
)

func TestAWrongProgramGivesOneMessage(t *testing.T) {
	for says, script := range map[string]string{
		"on the PATH, or set MINIKAFKA_BIN to its path":           "",
		"did not start (exit status 1):\n  no room\\x1b":          `printf 'no room\033\n' >&2; exit 1`,
		"is too old; this kit needs " + minikafka.Version:         `echo "error: unexpected argument '--steer' found" >&2; exit 2`,
		"reports no version; this kit needs " + minikafka.Version: `echo '{}'; cat`,
		"did not start (exit status 3):\n  KAFKA_X is not":        `echo "KAFKA_X is ${KAFKA_X:-not} set" >&2; exit 3`,
	} {
		file := filepath.Join(t.TempDir(), "minikafka")
		if script != "" {
			wantError(t, os.WriteFile(file, []byte("#!/bin/sh\n"+script), 0o700), "")
		}
		t.Setenv("MINIKAFKA_BIN", file)
		t.Setenv("KAFKA_X", "still")
		_, err := minikafka.Launch()
		wantError(t, err, says)
	}
}

func TestABinaryOfALaterVersionIsAccepted(t *testing.T) {
	file := filepath.Join(t.TempDir(), "minikafka")
	script := `echo '{"version":"9.9.9","bootstrap":"127.0.0.1:1"}'; cat`
	wantError(t, os.WriteFile(file, []byte("#!/bin/sh\n"+script), 0o700), "")
	t.Setenv("MINIKAFKA_BIN", file)

	handle, err := minikafka.Launch()
	wantError(t, err, "")
	wantError(t, handle.Close(), "")
}

func TestBrokersAdvertiseTheirHost(t *testing.T) {
	t.Parallel()
	for host, options := range map[string][]minikafka.Option{"127.0.0.1": nil, "localhost": {minikafka.Host("localhost")}} {
		if got := minikafka.Start(t, options...).Bootstrap[0]; !strings.HasPrefix(got, host+":") {
			t.Errorf("got %s, want the host %s", got, host)
		}
	}
}

func TestASnapshotFileStartsAnotherCluster(t *testing.T) {
	t.Parallel()
	first, file := minikafka.Start(t, minikafka.Brokers(2), minikafka.APIs("3.9"), minikafka.Brokers(1)), filepath.Join(t.TempDir(), "warm.tar")
	first.Topic("orders", minikafka.TopicSpec{Partitions: 2})
	at, headers := time.UnixMilli(time.Now().UnixMilli()-5000), []minikafka.Header{{Key: "null"}, {Key: "raw", Value: []byte{255}}}
	first.ProduceRecords("orders", minikafka.NewRecord{Key: []byte{255}, Value: []byte{}, Headers: headers, Partition: minikafka.Ptr(1), Timestamp: at})
	first.Snapshot("warm")
	first.SaveSnapshot("warm", file)

	second := minikafka.Start(t, minikafka.FromSnapshot(file))
	want := []minikafka.Record{{Partition: 1, Key: []byte{255}, Value: []byte{}, Headers: headers, Timestamp: at}}
	if got := second.Records("orders"); !reflect.DeepEqual(got, want) || len(second.Bootstrap) != 1 {
		t.Fatalf("got %v at %v, want %v at one broker", got, second.Bootstrap, want)
	}
}

func TestRecordsAreWholeOrAnError(t *testing.T) {
	t.Parallel()
	kafka := minikafka.Start(t)
	kafka.Topic("large", minikafka.TopicSpec{Configs: map[string]string{"max.message.bytes": "2000000"}})
	kafka.Produce("large", strings.Repeat("x", 1<<20+1))
	wantError(t, kafka.Try(func(k *minikafka.Cluster) { k.Records("large") }), "too large")
	kafka.Topic("spread", minikafka.TopicSpec{Partitions: 3, Replicas: 1})
	kafka.Kill(3)
	wantError(t, kafka.Try(func(k *minikafka.Cluster) { k.Records("spread") }), "unavailable")
}

func TestGoroutinesShareACluster(t *testing.T) {
	t.Parallel()
	kafka := minikafka.Start(t)
	var group sync.WaitGroup
	for i := range 4 {
		group.Go(func() {
			err := kafka.Try(func(k *minikafka.Cluster) {
				client := fmt.Sprint("client-", i)
				rule := k.Hold(minikafka.When{Client: client})
				if conn := send(k.Bootstrap[0], client); conn != nil {
					defer conn.Close()
				}
				k.Expect(minikafka.Fired(rule, 1).OrMore(), minikafka.Within(time.Minute))
				k.Release(rule)
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	group.Wait()
	kafka.Expect(minikafka.Requests(minikafka.Filter{Client: "client-*"}, 4))
}

func TestARuleKeepsItsHitsThroughAReset(t *testing.T) {
	t.Parallel()
	kafka := minikafka.Start(t, minikafka.Brokers(1))
	rule := kafka.CloseConnection(minikafka.When{Client: "ping"})
	receive(t, send(kafka.Bootstrap[0], "ping"))
	kafka.Call("POST", "/v1/reset", object{}, nil)
	next := kafka.Hold(minikafka.When{API: "Produce", Optional: true})
	kafka.Release(rule)
	kafka.Expect(minikafka.Fired(next, 0))
	if hits := kafka.Hits(rule); hits != 1 {
		t.Fatalf("got %d hits, want 1", hits)
	}
}

func TestAttachLeavesAClusterAloneAndTheVariableResetsIt(t *testing.T) {
	owner := minikafka.Start(t, minikafka.Brokers(1))
	owner.Topic("orders", minikafka.TopicSpec{})
	kept := owner.Hold(minikafka.When{API: "Fetch", Optional: true})
	t.Run("attach", func(t *testing.T) {
		minikafka.Attach(t, owner.URL).Hold(minikafka.When{API: "Produce", Optional: true})
	})
	var left struct{ Rules []struct{ ID string } }
	if owner.Call("GET", "rules", nil, &left); len(left.Rules) != 1 || left.Rules[0].ID != kept.ID() {
		t.Fatalf("got the rules %v, want only %s", left, kept.ID())
	}
	owner.Expect(minikafka.Topic("orders").Records(0))

	t.Setenv("MINIKAFKA_URL", owner.URL)
	for range 2 {
		t.Run("variable", func(t *testing.T) { minikafka.Start(t) })
	}
	wantError(t, owner.Try(func(k *minikafka.Cluster) { k.Records("orders") }), "404")
}

func TestAPostIsNeverRepeated(t *testing.T) {
	t.Parallel()
	var posts atomic.Int32
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == "POST" {
			posts.Add(1)
			panic(http.ErrAbortHandler)
		}
		fmt.Fprintf(w, `{"version":%q,"bootstrap":%q}`, minikafka.Version, r.Host)
	}))
	defer node.Close()
	err := minikafka.Attach(t, node.URL).Try(func(k *minikafka.Cluster) { k.Produce("orders", "7") })
	if wantError(t, err, "no response to POST"); posts.Load() != 1 {
		t.Fatalf("got %d POSTs, want 1", posts.Load())
	}
}

func TestNoPasswordIsPrinted(t *testing.T) {
	t.Parallel()
	kafka := minikafka.Start(t, minikafka.Brokers(1), minikafka.SecurityProtocol("SASL_PLAINTEXT"))
	text := kafka.Report() + fmt.Sprintf("%v %+[1]v %#[1]v %+v %#[2]v %v %#[3]v", kafka, kafka.Handle, kafka.Client)
	if strings.Contains(text, kafka.Client.Password) || strings.Contains(text, kafka.Admin.Password) {
		t.Fatalf("a password is in:\n%s", text)
	}
	if kafka.Client.TLS() != nil {
		t.Fatal("got a TLS configuration without TLS")
	}
}

func TestAnAttachedHandleReachesTheRegistryThroughItsURL(t *testing.T) {
	t.Parallel()
	kafka := minikafka.Attach(t, minikafka.Start(t).URL)
	if got, want := kafka.SchemaRegistryURL(), kafka.URL+"/schema-registry"; got != want {
		t.Fatalf("got %s, want %s", got, want)
	}
	response, err := http.Get(kafka.SchemaRegistryURL() + "/subjects")
	wantError(t, err, "")
	wantError(t, response.Body.Close(), "")
	if response.StatusCode != http.StatusOK {
		t.Errorf("got %s", response.Status)
	}
}
