// Package redact keeps secrets, and keys that may be secrets, out of logs.
package redact
