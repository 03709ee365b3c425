package config

import (
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTLSSettingsComeFromBothFiles(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "tls.properties")
	require.NoError(t, os.WriteFile(path, []byte("tls.server.certPath=c\ntls.server.keyPath=k\n"+
		"tls.server.keyPassword=hunter2\ntls.server.trustCertPath=a\ntls.server.need.client.auth=require"), 0o600))
	c, err := Parse("tls.server.mode=enforcing\nuseTLS=true\ntls.server.certPath=old\ntls.config.file=" +
		filepath.ToSlash(path))
	require.NoError(t, err)
	require.Equal(t, TLS{
		Mode: TLSEnforcing, Server: TLSFiles{"c", "k", "a"}, ClientAuth: tls.RequireAndVerifyClientCert, Dial: true,
	}, c.TLS)
	require.NotContains(t, fmt.Sprint(c.Warnings), "hunter2")
}

func TestMistakesInSecuritySettingsAreRefused(t *testing.T) {
	t.Parallel()
	const replication = "tls.replication.certPath=c\ntls.replication.keyPath=k\n"
	for text, want := range map[string]string{
		"aclEnable=yes":                       "line 1: aclEnable: expected true or false",
		"tls.server.mode=on":                  "expected permissive or disabled or enforcing",
		"tls.server.certpath=c":               "is tls.server.certPath meant?",
		"tls.server.certPath=c":               "tls.server.keyPath is missing",
		"tls.server.need.client.auth=require": "tls.server.trustCertPath is missing",
		"tls.config.file=missing":             "line 1: tls.config.file: open missing",
		replication:                           "replication with TLS needs",
		"tls.server.mode=enforcing\ntls.test.mode.enable=false": "tls.server.certPath is missing",
	} {
		_, err := Parse(text)
		require.ErrorContains(t, err, want, text)
	}
}

func TestWhereAccountsAreFound(t *testing.T) {
	check := func(a ACL, file, dir string) {
		t.Helper()
		gotFile, gotDir := a.Paths()
		require.Equal(t, []string{file, dir}, []string{filepath.ToSlash(gotFile), filepath.ToSlash(gotDir)})
	}
	t.Setenv("ROCKETMQ_HOME", "")
	check(ACL{ConfigDir: "etc"}, "etc/plain_acl.yml", "etc/acl")
	t.Setenv("ROCKETMQ_HOME", "env")
	check(ACL{ConfigDir: "etc"}, "env/conf/plain_acl.yml", "env/conf/acl")
	check(ACL{Home: "home", File: "a.yml"}, "home/a.yml", "home/conf/acl")
}
