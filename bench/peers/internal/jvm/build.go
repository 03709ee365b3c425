package jvm

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
)

// Present reports whether java, javac and mvn are on the PATH.
func Present() bool {
	for _, tool := range []string{"java", "javac", "mvn"} {
		if _, err := exec.LookPath(tool); err != nil {
			return false
		}
	}
	return true
}

// ClassPath builds a project and returns its class path. The project is the directory "java" of
// files, with a pom.xml and any Java sources. The result is kept in the user's cache directory.
func ClassPath(ctx context.Context, name string, files fs.FS) (string, error) {
	dir, err := cached(ctx, name, files)
	if err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	return filepath.Join(dir, "classes") + string(os.PathListSeparator) + filepath.Join(dir, "lib", "*"), nil
}

func cached(ctx context.Context, name string, files fs.FS) (dir string, err error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	project, err := fs.Sub(files, "java")
	if err != nil {
		return "", err
	}
	sum, err := checksum(project)
	if err != nil {
		return "", err
	}
	dir = filepath.Join(cache, "ledgerkv-bench", fmt.Sprintf("%s-%08x", name, sum))
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return "", err
	}
	building, err := os.MkdirTemp(filepath.Dir(dir), "building-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(building)
	if err := build(ctx, project, building); err != nil {
		return "", err
	}
	if err := os.Rename(building, dir); err != nil && !errors.Is(err, fs.ErrExist) { // another process was faster
		return "", err
	}
	return dir, nil
}

func checksum(project fs.FS) (sum uint32, err error) {
	names, err := fs.Glob(project, "*")
	if err != nil {
		return 0, err
	}
	for _, name := range names {
		text, err := fs.ReadFile(project, name)
		if err != nil {
			return 0, err
		}
		sum = crc32.Update(sum, crc32.IEEETable, text)
	}
	return sum, nil
}

func build(ctx context.Context, project fs.FS, dir string) error {
	if err := os.CopyFS(dir, project); err != nil {
		return err
	}
	sources, err := fs.Glob(project, "*.java")
	if err != nil {
		return err
	}
	const copyJars = "org.apache.maven.plugins:maven-dependency-plugin:2.8:copy-dependencies"
	steps := [][]string{{"mvn", "-q", "-B", copyJars, "-DoutputDirectory=lib"}}
	if len(sources) > 0 {
		steps = append(steps, append([]string{"javac", "-cp", filepath.Join("lib", "*"), "-d", "classes"}, sources...))
	}
	for _, step := range steps {
		cmd := exec.CommandContext(ctx, step[0], step[1:]...)
		cmd.Dir = dir
		if output, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s failed (the first build needs Maven Central): %w\n%s", step[0], err, output)
		}
	}
	return nil
}
