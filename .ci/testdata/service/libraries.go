package main

// Libraries that many services use, and that share dependencies with LedgerKV.
import (
	_ "github.com/aws/aws-sdk-go-v2/config"
	_ "github.com/getsentry/sentry-go"
	_ "github.com/prometheus/client_golang/prometheus/promhttp"
	_ "go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	_ "google.golang.org/grpc"
	_ "k8s.io/client-go/rest"
)
