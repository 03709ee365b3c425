// Package kubernetes runs the tests of the storage layer of Kubernetes' API server on LedgerKV
// instead of an etcd:
//
//	go test ./...
//
// They are those of k8s.io/apiserver/pkg/storage/etcd3, unchanged. What they start instead of an
// etcd is in package server below this one.
package kubernetes
