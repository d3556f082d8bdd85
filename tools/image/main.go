// Command image builds Triflow's container image from Linux binaries, one for each architecture. It
// needs neither a container runtime nor a base image, and the same binaries give the same digest.
//
// Usage:
//
//	image [-archive FILE] [-layout DIR] [-licenses DIR] [-push] [-source URL] NAME:TAG BINARY...
package main

import (
	"archive/tar"
	"bytes"
	"context"
	"debug/elf"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

const (
	// user is the user and group ID of the process. The manifests in deploy/ use the same.
	user        = 65532
	pushTimeout = 20 * time.Minute
)

type options struct {
	archive, layout, licenses, source string
	push                              bool
}

func main() {
	var o options
	flag.StringVar(&o.archive, "archive", "", "Write the image for this machine's architecture to a `file` for docker load or kind load.")
	flag.StringVar(&o.layout, "layout", "", "Write all architectures to an OCI image layout in this `directory`.")
	flag.StringVar(&o.licenses, "licenses", "", "Copy this `directory` to /licenses.")
	flag.BoolVar(&o.push, "push", false, "Push all architectures, with the credentials of docker login.")
	flag.StringVar(&o.source, "source", "", "`URL` of the source repository.")
	flag.Parse()
	if err := run(context.Background(), o, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options, args []string) error {
	if len(args) < 2 {
		return errors.New("expected the arguments NAME:TAG BINARY")
	}

	tag, err := name.NewTag(args[0])
	if err != nil {
		return err
	}
	if _, err := name.NewTag(args[0], name.StrictValidation); o.push && err != nil {
		return fmt.Errorf("push %s: the name must include a registry, such as registry.example/triflow", tag)
	}

	index := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	images := make(map[string]v1.Image)
	for _, binary := range args[1:] {
		image, arch, err := build(binary, tag.TagStr(), o)
		if err != nil {
			return fmt.Errorf("build image of %s: %w", binary, err)
		}

		images[arch] = image
		platform := &v1.Platform{OS: "linux", Architecture: arch}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: platform}})
	}
	if o.archive != "" {
		if images[runtime.GOARCH] == nil {
			return fmt.Errorf("write %s: no binary is for linux/%s", o.archive, runtime.GOARCH)
		}
		if err := tarball.WriteToFile(o.archive, tag, images[runtime.GOARCH]); err != nil {
			return fmt.Errorf("write %s: %w", o.archive, err)
		}
	}
	if o.layout != "" {
		// The index of a layout lists named images, so the index of the platforms is nested in it.
		named := v1.Descriptor{Annotations: map[string]string{"org.opencontainers.image.ref.name": tag.TagStr()}}
		if _, err := layout.Write(o.layout, mutate.AppendManifests(empty.Index, mutate.IndexAddendum{Add: index, Descriptor: named})); err != nil {
			return fmt.Errorf("write %s: %w", o.layout, err)
		}
	}
	if o.push {
		ctx, cancel := context.WithTimeout(ctx, pushTimeout)
		defer cancel()
		if err := remote.WriteIndex(tag, index, remote.WithContext(ctx), remote.WithAuthFromKeychain(authn.DefaultKeychain)); err != nil {
			return fmt.Errorf("push %s: %w", tag, err)
		}
	}

	digest, err := index.Digest()
	if err != nil {
		return err
	}

	_, err = fmt.Printf("%s@%s\n", tag, digest)
	return err
}

// build returns an image that contains only the binary, which includes CA roots, /data, /tmp and the licenses.
func build(binary, version string, o options) (image v1.Image, arch string, err error) {
	program, err := os.ReadFile(binary)
	if err != nil {
		return nil, "", err
	}
	if arch, err = architecture(program); err != nil {
		return nil, "", err
	}

	layer, err := newLayer(program, o.licenses)
	if err != nil {
		return nil, "", err
	}

	labels := map[string]string{"org.opencontainers.image.version": version, "org.opencontainers.image.licenses": "Apache-2.0"}
	if o.source != "" {
		labels["org.opencontainers.image.source"] = o.source
	}

	image = mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	image, err = mutate.ConfigFile(image, &v1.ConfigFile{
		OS: "linux", Architecture: arch, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{
			User:       fmt.Sprintf("%d:%[1]d", user),
			Entrypoint: []string{"/triflow"},
			Cmd:        []string{"all", "--data", "/data"},
			Env: []string{
				// Listen on all interfaces. Clients then need a token, except to send to the default tenant.
				"TRIFLOW_INGESTION_GRPC=0.0.0.0:4317", "TRIFLOW_INGESTION_HTTP=0.0.0.0:4318", "TRIFLOW_GATEWAY_LISTEN=0.0.0.0:8080",
				// The default of --data for other commands. Unlike TRIFLOW_DATA, it overrides no configuration file.
				"STATE_DIRECTORY=/data",
			},
			ExposedPorts: map[string]struct{}{"4317/tcp": {}, "4318/tcp": {}, "8080/tcp": {}},
			Volumes:      map[string]struct{}{"/data": {}},
			Labels:       labels,
		},
	})
	if err != nil {
		return nil, "", err
	}

	image, err = mutate.AppendLayers(image, layer)
	return image, arch, err
}

// architecture returns the GOARCH of a statically linked Linux program.
func architecture(program []byte) (string, error) {
	f, err := elf.NewFile(bytes.NewReader(program))
	if err != nil {
		return "", fmt.Errorf("not a Linux program: %w", err)
	}
	if slices.ContainsFunc(f.Progs, func(p *elf.Prog) bool { return p.Type == elf.PT_INTERP }) {
		return "", errors.New("the program is linked dynamically; build it with CGO_ENABLED=0")
	}

	arch, ok := map[elf.Machine]string{elf.EM_X86_64: "amd64", elf.EM_AARCH64: "arm64"}[f.Machine]
	if !ok {
		return "", fmt.Errorf("architecture must be amd64 or arm64, got %s", f.Machine)
	}
	return arch, nil
}

func newLayer(program []byte, licenses string) (v1.Layer, error) {
	var files bytes.Buffer
	w := tar.NewWriter(&files)
	// A new volume inherits the owner of /data.
	if err := w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: "data/", Mode: 0o755, Uid: user, Gid: user}); err != nil {
		return nil, err
	}
	// Without --data, the demo and "triflow diagnose" use a temporary directory.
	if err := w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: "tmp/", Mode: 0o1777}); err != nil {
		return nil, err
	}
	if err := w.WriteHeader(&tar.Header{Name: "triflow", Mode: 0o755, Size: int64(len(program))}); err != nil {
		return nil, err
	}
	if _, err := w.Write(program); err != nil {
		return nil, err
	}
	if licenses != "" {
		if err := addLicenses(w, os.DirFS(licenses)); err != nil {
			return nil, fmt.Errorf("add %s: %w", licenses, err)
		}
	}
	if err := w.Close(); err != nil {
		return nil, err
	}

	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(files.Bytes())), nil }
	return tarball.LayerFromOpener(open, tarball.WithMediaType(types.OCILayer), tarball.WithCompressedCaching)
}

// addLicenses copies files to /licenses. Unlike tar.Writer.AddFS, it omits their times and owners, which would change the digest.
func addLicenses(w *tar.Writer, files fs.FS) error {
	return fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}

		text, err := fs.ReadFile(files, name)
		if err != nil {
			return err
		}
		if err := w.WriteHeader(&tar.Header{Name: "licenses/" + name, Mode: 0o644, Size: int64(len(text))}); err != nil {
			return err
		}

		_, err = w.Write(text)

		return err
	})
}
