// Package tracing sends the traces of a kv.Host to an OpenTelemetry collector, over OTLP/HTTP. The
// standard OTEL_* variables configure it; see docs/operations/logging.md.
package tracing
