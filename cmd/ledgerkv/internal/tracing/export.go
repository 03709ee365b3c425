package tracing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"

	"github.com/ledgerkv/ledgerkv/kv"
)

const (
	// defaultRatio is the fraction of requests that are traced if the caller made no sampling decision.
	defaultRatio = 0.01
	// stopTimeout is how long the process waits for the collector when it exits.
	stopTimeout = 2 * time.Second
	// warnInterval is the least time between two warnings about failed exports.
	warnInterval = time.Minute
)

// Node identifies the source of the spans.
type Node struct{ ID, Cluster, Version string }

// Start returns the tracer that the environment asks for, and a function that sends the remaining
// spans. The tracer is nil unless an endpoint is set. Settings that can't be used are logged and
// disable tracing, as they are often meant for other programs. Start sets OpenTelemetry's global
// logger and error handler.
func Start(node Node, log *slog.Logger) (tracer kv.Tracer, stop func()) {
	provider, err := newProvider(node, log)
	if err != nil {
		log.Warn("requests are not traced", "err", err)
	}
	if provider == nil {
		return nil, func() {}
	}
	log.Info("requests are traced")
	return adapt(provider.Tracer("github.com/ledgerkv/ledgerkv")), func() {
		ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
		defer cancel()
		if err := provider.Shutdown(ctx); err != nil {
			log.Warn("the last traces were not sent", "err", err)
		}
	}
}

func newProvider(node Node, log *slog.Logger) (*sdk.TracerProvider, error) {
	if wanted, err := checkEnvironment(); !wanted {
		return nil, err
	}
	problems := &problemLog{log: log}
	otel.SetErrorHandler(problems)
	otel.SetLogger(logr.New(problems))
	ctx := context.Background()
	exporter, err := otlptracehttp.New(ctx) // It does not connect.
	if err != nil {
		return nil, err
	}
	source, err := resource.New(ctx, resource.WithAttributes(attribute.String("service.name", "ledgerkv"),
		attribute.String("service.namespace", node.Cluster), attribute.String("service.instance.id", node.ID),
		attribute.String("service.version", node.Version)), resource.WithFromEnv())
	if err != nil {
		return nil, err
	}
	// The batcher drops spans when its queue is full.
	opts := []sdk.TracerProviderOption{sdk.WithBatcher(exporter), sdk.WithResource(source)}
	if os.Getenv("OTEL_TRACES_SAMPLER") == "" {
		opts = append(opts, sdk.WithSampler(sdk.ParentBased(sdk.TraceIDRatioBased(defaultRatio))))
	}
	return sdk.NewTracerProvider(opts...), nil
}

// checkEnvironment reports whether traces are wanted and can be sent. Without this check, the
// exporter would replace an invalid endpoint with its default.
func checkEnvironment() (bool, error) {
	setting := func(name string) string {
		const prefix = "OTEL_EXPORTER_OTLP_"
		return strings.TrimSpace(cmp.Or(os.Getenv(prefix+"TRACES_"+name), os.Getenv(prefix+name)))
	}
	endpoint, exporter := setting("ENDPOINT"), cmp.Or(os.Getenv("OTEL_TRACES_EXPORTER"), "otlp")
	if endpoint == "" || exporter == "none" || strings.EqualFold(os.Getenv("OTEL_SDK_DISABLED"), "true") {
		return false, nil
	}
	if exporter != "otlp" {
		return false, fmt.Errorf("OTEL_TRACES_EXPORTER: expected otlp or none, found %q", exporter)
	}
	if protocol := setting("PROTOCOL"); protocol != "" && protocol != "http/protobuf" {
		return false, fmt.Errorf("OTEL_EXPORTER_OTLP_PROTOCOL: expected http/protobuf, found %q", protocol)
	}
	if u, err := url.Parse(endpoint); err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Hostname() == "" {
		return false, errors.New("OTEL_EXPORTER_OTLP_ENDPOINT: expected a URL that starts with http:// or https://")
	}
	return true, nil
}

// problemLog is the SDK's error handler and logger.
type problemLog struct {
	log *slog.Logger

	mu     sync.Mutex
	warned time.Time
}

// Handle logs a failed export, at most once in warnInterval.
func (p *problemLog) Handle(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.warned) >= warnInterval {
		p.warned = time.Now()
		p.log.Warn("traces are being lost", "err", err)
	}
}

// Error logs an invalid setting. It leaves out the attributes, which may be secret headers.
func (p *problemLog) Error(err error, message string, _ ...any) {
	p.log.Warn("an OpenTelemetry setting is ignored", "step", message, "err", err)
}

func (p *problemLog) Init(logr.RuntimeInfo)          {}
func (p *problemLog) Enabled(int) bool               { return false }
func (p *problemLog) Info(int, string, ...any)       {}
func (p *problemLog) WithValues(...any) logr.LogSink { return p }
func (p *problemLog) WithName(string) logr.LogSink   { return p }
