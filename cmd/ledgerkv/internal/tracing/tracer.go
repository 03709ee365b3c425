package tracing

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/metadata"

	"github.com/ledgerkv/ledgerkv/kv"
)

// adapt returns a kv.Tracer that makes a span of each request, with a child for each phase.
func adapt(tracer trace.Tracer) kv.Tracer {
	return func(ctx context.Context, op string, start time.Time) func(kv.Trace) {
		ctx, span := tracer.Start(withCaller(ctx), op, trace.WithTimestamp(start),
			trace.WithSpanKind(trace.SpanKindServer))
		if !span.IsRecording() {
			return nil
		}
		return func(t kv.Trace) {
			for _, p := range t.Phases {
				_, phase := tracer.Start(ctx, p.Name, trace.WithTimestamp(p.Start))
				phase.End(trace.WithTimestamp(p.End))
			}
			span.SetAttributes(attribute.String("db.system.name", "ledgerkv"),
				attribute.String("db.operation.name", op), attribute.String("db.namespace", t.Group),
				attribute.String("ledgerkv.port", t.Port), attribute.String("ledgerkv.outcome", t.Outcome))
			if serverFailed(t) {
				span.SetAttributes(attribute.String("error.type", t.Outcome))
				span.SetStatus(codes.Error, t.Outcome)
			}
			span.End(trace.WithTimestamp(t.End))
		}
	}
}

// serverFailed reports whether a request's span is an error. By OpenTelemetry's conventions for servers, a
// redirect or a caller's mistake is none.
func serverFailed(t kv.Trace) bool {
	switch t.Outcome {
	case "busy", "uncertain", "disk full", "corrupt", "closed", "timeout", "unavailable", "failed":
		return true
	case "not leader":
		return t.Port == "etcd" // That port forwards instead of redirecting, so it has found no leader.
	default:
		return false
	}
}

// withCaller adds the span that a client of the etcd port names in its metadata, if any.
func withCaller(ctx context.Context) context.Context {
	parent := metadata.ValueFromIncomingContext(ctx, "traceparent")
	if len(parent) == 0 {
		return ctx
	}
	return propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{"traceparent": parent[0]})
}
