package tracing

import (
	"bytes"
	"encoding/hex"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv"
)

var discard = slog.New(slog.DiscardHandler)

// setEnvironment replaces all of OpenTelemetry's variables.
func setEnvironment(t *testing.T, settings ...string) {
	for _, setting := range os.Environ() {
		if name, _, _ := strings.Cut(setting, "="); strings.HasPrefix(name, "OTEL_") {
			t.Setenv(name, "")
			require.NoError(t, os.Unsetenv(name))
		}
	}
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		t.Setenv(name, value)
	}
}

func TestAPutContinuesItsCallersTraceAtTheCollector(t *testing.T) {
	var mu sync.Mutex
	var received tracepb.TracesData // It has the encoding of an export request.
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		assert.NoError(t, err)
		assert.Equal(t, "/v1/traces", r.URL.Path)
		assert.NotContains(t, string(body), "secret")
		mu.Lock()
		defer mu.Unlock()
		assert.NoError(t, proto.UnmarshalOptions{Merge: true}.Unmarshal(body, &received))
	}))
	defer collector.Close()
	setEnvironment(t, "OTEL_EXPORTER_OTLP_ENDPOINT="+collector.URL, "OTEL_BSP_SCHEDULE_DELAY=1",
		"OTEL_TRACES_SAMPLER=parentbased_always_off")
	tracer, stop := Start(Node{ID: "n7"}, discard)
	defer stop()
	store, err := kv.Open(kv.Options{Dir: t.TempDir(), Logger: discard, Observe: kv.ObserveOptions{Tracer: tracer}})
	require.NoError(t, err)
	defer store.Close()

	const traceID, caller = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"
	for _, parent := range []string{"invalid", "00-" + traceID + "-" + caller + "-01"} {
		ctx := metadata.NewIncomingContext(t.Context(), metadata.Pairs("traceparent", parent))
		_, err = store.Put(ctx, []byte("secret"), []byte("secret"))
		require.NoError(t, err)
	}
	spans := map[string]*tracepb.Span{}
	for deadline := time.Now().Add(time.Minute); spans["put"] == nil; time.Sleep(time.Millisecond) {
		require.True(t, time.Now().Before(deadline), "no span has arrived")
		mu.Lock()
		for _, source := range received.ResourceSpans {
			assert.Contains(t, source.Resource.String(), "n7")
			for _, span := range source.ScopeSpans[0].Spans {
				assert.Equal(t, traceID, hex.EncodeToString(span.TraceId), "the other put is not sampled")
				spans[span.Name] = span
			}
		}
		mu.Unlock()
	}
	require.Equal(t, caller, hex.EncodeToString(spans["put"].ParentSpanId))
	for _, phase := range []string{"queue", "flush", "apply"} {
		require.Equal(t, spans["put"].SpanId, spans[phase].GetParentSpanId(), phase)
	}
	require.Equal(t, spans["put"].EndTimeUnixNano, spans["apply"].EndTimeUnixNano)
}

func TestACollectorThatHangsBlocksNoRequest(t *testing.T) {
	reached, release := make(chan struct{}, 1), make(chan struct{})
	collector := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		select {
		case reached <- struct{}{}:
		default:
		}
		<-release
	}))
	defer collector.Close()
	setEnvironment(t, "OTEL_EXPORTER_OTLP_ENDPOINT="+collector.URL, "OTEL_TRACES_SAMPLER=always_on",
		"OTEL_BSP_MAX_QUEUE_SIZE=8", "OTEL_BSP_MAX_EXPORT_BATCH_SIZE=1",
		"OTEL_BSP_EXPORT_TIMEOUT=3600000", "OTEL_EXPORTER_OTLP_TIMEOUT=3600000")
	tracer, stop := Start(Node{}, discard)
	defer stop()
	defer close(release)
	for i := range 1000 {
		tracer(t.Context(), "put", time.Now())(kv.Trace{End: time.Now()})
		if i == 0 {
			<-reached
		}
	}
}

func TestTracingIsOffUnlessItCanWork(t *testing.T) {
	collector := httptest.NewServer(http.NotFoundHandler())
	defer collector.Close()
	endpoint := "OTEL_EXPORTER_OTLP_ENDPOINT=" + collector.URL
	for _, c := range []struct {
		settings []string
		warning  string
	}{
		{nil, ""},
		{[]string{endpoint, "OTEL_SDK_DISABLED=true"}, ""},
		{[]string{endpoint, "OTEL_TRACES_EXPORTER=none"}, ""},
		{[]string{endpoint, "OTEL_TRACES_EXPORTER=zipkin"}, "expected otlp"},
		{[]string{endpoint, "OTEL_EXPORTER_OTLP_PROTOCOL=grpc"}, "expected http/protobuf"},
		{[]string{"OTEL_EXPORTER_OTLP_ENDPOINT=" + collector.Listener.Addr().String()}, "expected a URL"},
	} {
		setEnvironment(t, c.settings...)
		var log bytes.Buffer
		tracer, stop := Start(Node{}, slog.New(slog.NewTextHandler(&log, nil)))
		stop()
		require.Nil(t, tracer, c.settings)
		require.Contains(t, log.String(), c.warning)
		require.Equal(t, c.warning == "", log.Len() == 0)
	}
}

func TestOnlyTheServersFailuresAreErrors(t *testing.T) {
	setEnvironment(t)
	recorder := tracetest.NewSpanRecorder()
	tracer := adapt(sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(recorder)).Tracer(""))
	check := func(port string, code rpc.Code, failed bool) {
		recorder.Reset()
		tracer(t.Context(), "put", time.Now())(kv.Trace{Port: port, Outcome: code.String()})
		span := recorder.Ended()[0]
		require.Equal(t, failed, span.Status().Code == codes.Error, code)
		require.Equal(t, failed, slices.Contains(span.Attributes(), attribute.String("error.type", code.String())), code)
	}
	failures := []rpc.Code{rpc.CodeBusy, rpc.CodeUncertain, rpc.CodeDiskFull, rpc.CodeCorrupt, rpc.CodeClosed,
		rpc.CodeTimeout, rpc.CodeUnavailable, rpc.CodeFailed}
	for code := range rpc.Code(rpc.Codes) {
		check("client", code, slices.Contains(failures, code))
	}
	check("etcd", rpc.CodeNotLeader, true)
}
