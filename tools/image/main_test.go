package main

import (
	"archive/tar"
	"bytes"
	"debug/elf"
	"encoding/binary"
	"io"
	"log"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"testing/fstest"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/validate"
	"github.com/stretchr/testify/require"
)

// writeProgram writes an ELF file with one empty segment, and returns its path.
func writeProgram(t *testing.T, machine elf.Machine, segment elf.ProgType) string {
	t.Helper()
	var b bytes.Buffer
	require.NoError(t, binary.Write(&b, binary.LittleEndian, elf.Header64{
		Ident: [16]byte{0x7f, 'E', 'L', 'F', 2, 1, 1}, Machine: uint16(machine), Version: 1, Phoff: 64, Phentsize: 56, Phnum: 1,
	}))
	require.NoError(t, binary.Write(&b, binary.LittleEndian, elf.Prog64{Type: uint32(segment)}))
	path := filepath.Join(t.TempDir(), "triflow")
	require.NoError(t, os.WriteFile(path, b.Bytes(), 0o600))
	return path
}

func checkImage(t *testing.T, image v1.Image, arch, program string) {
	t.Helper()

	config, err := image.ConfigFile()
	require.NoError(t, err)
	require.Equal(t, "linux/"+arch, config.Platform().String())
	require.Equal(t, "65532:65532", config.Config.User)
	require.Contains(t, config.Config.Volumes, "/data")

	unpacked := mutate.Extract(image)
	defer unpacked.Close()

	files := tar.NewReader(unpacked)
	data, err := files.Next()
	require.NoError(t, err)
	require.Equal(t, "data", filepath.Clean(data.Name))
	require.Equal(t, user, data.Uid, "/data must be writable")

	tmp, err := files.Next()
	require.NoError(t, err)
	require.Equal(t, "tmp", filepath.Clean(tmp.Name))
	require.EqualValues(t, 0o1777, tmp.Mode)

	entrypoint, err := files.Next()
	require.NoError(t, err)
	require.Equal(t, config.Config.Entrypoint, []string{"/" + entrypoint.Name})
	require.EqualValues(t, 0o755, entrypoint.Mode)

	got, err := io.ReadAll(files)
	require.NoError(t, err)
	want, err := os.ReadFile(program)
	require.NoError(t, err)
	require.Equal(t, want, got)

	license, err := files.Next()
	require.NoError(t, err)
	require.Equal(t, "licenses/raft/LICENSE", license.Name)
}

func TestImageHasEachArchitecture(t *testing.T) {
	t.Setenv("DOCKER_CONFIG", t.TempDir())

	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	defer server.Close()

	tag, err := name.NewTag(server.Listener.Addr().String() + "/triflow:v1")
	require.NoError(t, err)
	programs := map[string]string{"amd64": writeProgram(t, elf.EM_X86_64, elf.PT_LOAD), "arm64": writeProgram(t, elf.EM_AARCH64, elf.PT_LOAD)}
	args := []string{tag.String(), programs["amd64"], programs["arm64"]}

	// Each copy has other modification times.
	newLicenses := func() string {
		dir := t.TempDir()
		require.NoError(t, os.CopyFS(dir, fstest.MapFS{"raft/LICENSE": {Data: []byte("text")}}))

		return dir
	}

	require.NoError(t, run(t.Context(), options{push: true, licenses: newLicenses()}, args))

	index, err := remote.Index(tag)
	require.NoError(t, err)
	require.NoError(t, validate.Index(index))

	for arch, program := range programs {
		image, err := remote.Image(tag, remote.WithPlatform(v1.Platform{OS: "linux", Architecture: arch}))
		require.NoError(t, err)
		checkImage(t, image, arch, program)
	}

	files := options{archive: filepath.Join(t.TempDir(), "image.tar"), layout: t.TempDir(), licenses: newLicenses()}
	require.NoError(t, run(t.Context(), files, args))
	image, err := tarball.ImageFromPath(files.archive, &tag)
	require.NoError(t, err)
	checkImage(t, image, runtime.GOARCH, programs[runtime.GOARCH])

	digest, err := index.Digest()
	require.NoError(t, err)
	_, err = layout.Path(files.layout).Bytes(digest)
	require.NoError(t, err, "a second build must have the same digest")
}

func TestRejectsInvalidInput(t *testing.T) {
	for want, program := range map[string]string{
		"not a Linux program":  "main.go",
		"linked dynamically":   writeProgram(t, elf.EM_X86_64, elf.PT_INTERP),
		"amd64 or arm64, got ": writeProgram(t, elf.EM_RISCV, elf.PT_LOAD),
	} {
		require.ErrorContains(t, run(t.Context(), options{}, []string{"triflow:v1", program}), want)
	}
	require.ErrorContains(t, run(t.Context(), options{push: true}, []string{"triflow:v1", "main.go"}), "must include a registry")
}
