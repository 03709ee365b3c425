package budget

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"time"
)

// HTTP gives each HTTP/1 request a hold, which is in its context and lasts until next returns.
// copies is as for Conn.Hold. next has to call Body or Hold.KeepMore.
func (b *Budget) HTTP(copies int, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		control := http.NewResponseController(w)
		conn := b.Conn(func() { // a connection serves one request at a time
			_ = control.SetReadDeadline(time.Now()) // fails only if the connection has ended
			_ = control.SetWriteDeadline(time.Now())
		})
		hold := conn.Hold(copies)
		defer hold.Release()
		defer conn.Close()
		next.ServeHTTP(heldWriter{w, &hold}, r.WithContext(context.WithValue(r.Context(), Key{}, &hold)))
	})
}

// Body reserves and reads the body of a request that HTTP serves, and leaves it in r.Body too.
// copies is how many times its size the request needs. It fails with ErrBusy, with
// *http.MaxBytesError beyond limit bytes, or with the connection's error, as after timeout.
func Body(w http.ResponseWriter, r *http.Request, limit int64, copies int, timeout time.Duration) ([]byte, error) {
	length, hold := r.ContentLength, From(r.Context())
	if length > limit {
		return nil, &http.MaxBytesError{Limit: limit}
	}
	if length < 0 {
		length = limit
	}
	if err := hold.Reserve(r.Context(), copies*int(length), Overhead); err != nil || length == 0 {
		return nil, err
	}
	// Package http has no deadline for bodies that would not also end long answers.
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Now().Add(timeout)) // or reading fails, too
	hold.BeginTransfer()
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, limit))
	hold.EndTransfer()
	if err != nil {
		return nil, err // the deadline stays, as package http reads what is left
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	hold.TryReserve(copies * len(body)) // less, if the length was unknown
	return body, control.SetReadDeadline(time.Time{})
}

// heldWriter notes when a handler waits for its client to read.
type heldWriter struct {
	http.ResponseWriter
	hold *Hold
}

// Write implements http.ResponseWriter.
func (w heldWriter) Write(p []byte) (int, error) {
	w.hold.BeginTransfer()
	defer w.hold.EndTransfer()
	return w.ResponseWriter.Write(p)
}

// Flush implements http.Flusher.
func (w heldWriter) Flush() {
	w.hold.BeginTransfer()
	defer w.hold.EndTransfer()
	_ = http.NewResponseController(w.ResponseWriter).Flush() // the next Write fails, too
}

// Unwrap is for http.ResponseController.
func (w heldWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
