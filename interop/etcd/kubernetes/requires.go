//go:build requires

package kubernetes

// TestStorage runs the tests of this package in a go command of its own. The import keeps it in
// go.mod; the build constraint keeps vet and staticcheck from compiling Kubernetes.
import _ "k8s.io/apiserver/pkg/storage/etcd3"
