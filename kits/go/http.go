package minikafka

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"
)

// callLimit is how long a call may take beyond what it was told to wait.
const callLimit = 2 * time.Minute

// The transport has no proxy, and no idle connection that a killed node could have closed.
var transport = &http.Transport{DisableKeepAlives: true, DialContext: (&net.Dialer{Timeout: 10 * time.Second}).DialContext}

// An Error is an error response from the control API.
type Error struct {
	Status  int    // 400 or 404 for an invalid request, 409 if the cluster's state does not allow it
	Detail  string // a description, with a suggested fix where possible
	Field   string // the invalid request field, if any
	Context json.RawMessage
}

func (e *Error) Error() string {
	if e.Field != "" {
		return escaped(fmt.Sprintf("minikafka: %s: %s (%d)", e.Field, e.Detail, e.Status))
	}
	return escaped(fmt.Sprintf("minikafka: %s (%d)", e.Detail, e.Status))
}

type object = map[string]any

// Call calls any control API route under /v1; GET /v1/openapi.json describes them all. A non-nil body is sent as JSON. The
// result can be nil, a pointer for [json.Unmarshal], or a *[]byte to receive the raw response.
func (c *Cluster) Call(method, path string, body, result any) {
	c.t.Helper()
	path = strings.TrimPrefix(strings.TrimPrefix(path, "/"), "v1/")
	if method == "POST" && path == "reset" || method == "DELETE" && strings.HasPrefix(path, "rules") {
		c.must(c.keepingHits(func() error { return c.call(method, path, body, result) }))
		return
	}
	c.must(c.call(method, path, body, result))
}

func (h *Handle) call(method, path string, body, result any) (err error) {
	var sent []byte
	if body != nil {
		if sent, err = json.Marshal(body); err != nil {
			return fmt.Errorf("minikafka: %s %s: %w", method, path, err)
		}
	}
	limit := callLimit
	if path == "expect" {
		limit += waitOf(sent)
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	// There are two rounds, since the one open port can move to a node that was tried already.
	for _, host := range slices.Concat(h.hosts, h.hosts) {
		var status int
		var answer []byte
		if status, answer, err = exchange(ctx, method, "http://"+host+"/v1/"+path, sent); err == nil {
			return decode(status, answer, result)
		}
		var cause *net.OpError
		unsent := errors.As(err, &cause) && cause.Op == "dial"
		if ctx.Err() != nil || !unsent && method != "GET" && method != "PUT" {
			break
		}
	}
	return fmt.Errorf("minikafka: no response to %s %s: %w", method, path, err)
}

// waitOf tells how long the body of an expect lets the cluster wait. A unit that Go lacks is a day or longer.
func waitOf(body []byte) (sum time.Duration) {
	spans := struct{ Within, Stays string }{"0s", "0s"}
	_ = json.Unmarshal(body, &spans) // the cluster refuses a wrong body
	for _, text := range []string{spans.Within, spans.Stays} {
		d, err := time.ParseDuration(strings.ReplaceAll(text, " ", ""))
		if err != nil {
			d = 365 * 24 * time.Hour
		}
		sum += d
	}
	return sum
}

func exchange(ctx context.Context, method, url string, body []byte) (int, []byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := transport.RoundTrip(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	return response.StatusCode, answer, err
}

func decode(status int, answer []byte, result any) error {
	if status/100 != 2 {
		problem := &Error{Status: status}
		if json.Unmarshal(answer, problem) != nil || problem.Detail == "" {
			problem.Detail = fmt.Sprintf("unexpected response (is this a minikafka cluster?): %.200s", answer)
		}
		return problem
	}
	if raw, ok := result.(*[]byte); ok {
		*raw = answer
	} else if result != nil {
		if err := json.Unmarshal(answer, result); err != nil {
			return fmt.Errorf("minikafka: cannot parse the response: %w", err)
		}
	}
	return nil
}

// span rounds up to milliseconds, so that a short time does not become none.
func span(d time.Duration) string {
	return fmt.Sprintf("%dms", (d + time.Millisecond - 1).Milliseconds())
}

// Ptr returns a pointer to value, for optional fields such as Partition: minikafka.Ptr(0).
func Ptr[T any](value T) *T { return &value }
