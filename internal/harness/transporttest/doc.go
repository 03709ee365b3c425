// Package transporttest provides conformance tests for transport.Transport. [Run] checks that an
// implementation keeps the guarantees of the interface. [Recorder] is a transport.Handler that
// records its calls, for tests.
package transporttest
