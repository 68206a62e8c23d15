// Command image writes a container image for several architectures, without a container engine:
// image FOLDER VERSION ARCH=LAYER.tar... It is a module of its own, so that haldir does not need its libraries.
//
// The folder has two tables of contents for the same files. Podman and containerd read the OCI index, and choose their
// architecture. Docker reads manifest.json, unless it keeps its images in containerd.
package main

import (
	"encoding/json"
	"log"
	"os"
	"path"
	"strconv"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

const description = "Virtual IP failover (VRRP) for proxies and databases, and an LVS load balancer"

// variants has the oldest processor that scripts/dist builds for, if an architecture has several.
var variants = map[string]string{"arm": "v6"}

func main() {
	folder := os.Args[1]
	version := os.Args[2]
	layers := os.Args[3:]
	name := "localhost/haldir:" + version

	index := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	var forDocker tarball.Manifest
	for i, arg := range layers {
		arch, file, _ := strings.Cut(arg, "=")
		platform := v1.Platform{OS: "linux", Architecture: arch, Variant: variants[arch]}
		image := newImage(file, platform, version)
		manifest := mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: &platform}}
		index = mutate.AppendManifests(index, manifest)

		tag := name
		if i > 0 { // in manifest.json, a name has only one architecture
			tag += "-" + arch
		}
		forDocker = append(forDocker, describeForDocker(image, tag))
	}

	annotations := map[string]string{
		"org.opencontainers.image.ref.name": "haldir:" + version,
		"io.containerd.image.name":          name,
	}
	named := mutate.IndexAddendum{Add: index, Descriptor: v1.Descriptor{Annotations: annotations}}
	written, err := layout.Write(folder, mutate.AppendManifests(empty.Index, named))
	check(err)
	contents, err := json.Marshal(forDocker)
	check(err)
	check(written.WriteFile("manifest.json", contents, 0o644))
}

// newImage returns an image whose only layer is a tar file.
func newImage(file string, platform v1.Platform, version string) v1.Image {
	epoch, err := strconv.ParseInt(os.Getenv("SOURCE_DATE_EPOCH"), 10, 64)
	check(err)
	layer, err := tarball.LayerFromFile(file, tarball.WithMediaType(types.OCILayer))
	check(err)
	base := mutate.MediaType(empty.Image, types.OCIManifestSchema1)
	base = mutate.ConfigMediaType(base, types.OCIConfigJSON)
	image, err := mutate.ConfigFile(base, &v1.ConfigFile{
		OS:           platform.OS,
		Architecture: platform.Architecture,
		Variant:      platform.Variant,
		Created:      v1.Time{Time: time.Unix(epoch, 0).UTC()},
		RootFS:       v1.RootFS{Type: "layers"},
		Config: v1.Config{
			Entrypoint: []string{"/usr/sbin/haldir"},
			Cmd:        []string{"run"},
			Env:        []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin"},
			StopSignal: "SIGTERM",
			Labels: map[string]string{
				"org.opencontainers.image.title":       "haldir",
				"org.opencontainers.image.description": description,
				"org.opencontainers.image.version":     version,
				"org.opencontainers.image.licenses":    "Apache-2.0",
			},
		},
	})
	check(err)
	image, err = mutate.AppendLayers(image, layer)
	check(err)
	return image
}

// describeForDocker returns the entry of an image in manifest.json.
func describeForDocker(image v1.Image, tag string) tarball.Descriptor {
	manifest, err := image.Manifest()
	check(err)
	return tarball.Descriptor{
		Config:   blobPath(manifest.Config),
		RepoTags: []string{tag},
		Layers:   []string{blobPath(manifest.Layers[0])},
	}
}

func blobPath(blob v1.Descriptor) string {
	return path.Join("blobs", blob.Digest.Algorithm, blob.Digest.Hex)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
