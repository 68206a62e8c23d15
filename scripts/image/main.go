// Command image writes an OCI image for several architectures, without a container engine:
// image FOLDER VERSION ARCH=LAYER.tar... It is a module of its own, so that haldir does not need its libraries.
package main

import (
	"log"
	"os"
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

func main() {
	epoch, err := strconv.ParseInt(os.Getenv("SOURCE_DATE_EPOCH"), 10, 64)
	check(err)
	folder := os.Args[1]
	version := os.Args[2]
	layers := os.Args[3:]
	index := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	for _, arg := range layers {
		arch, file, _ := strings.Cut(arg, "=")
		layer, err := tarball.LayerFromFile(file, tarball.WithMediaType(types.OCILayer))
		check(err)
		base := mutate.MediaType(empty.Image, types.OCIManifestSchema1)
		base = mutate.ConfigMediaType(base, types.OCIConfigJSON)
		image, err := mutate.ConfigFile(base, &v1.ConfigFile{
			OS:           "linux",
			Architecture: arch,
			Created:      v1.Time{Time: time.Unix(epoch, 0).UTC()},
			Config: v1.Config{
				Entrypoint: []string{"/usr/sbin/haldir"},
				Cmd:        []string{"run"},
				Env:        []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin"},
				StopSignal: "SIGTERM",
				Labels: map[string]string{
					"org.opencontainers.image.title":    "haldir",
					"org.opencontainers.image.version":  version,
					"org.opencontainers.image.licenses": "Apache-2.0",
				},
			},
		})
		check(err)
		image, err = mutate.AppendLayers(image, layer)
		check(err)
		platform := &v1.Platform{OS: "linux", Architecture: arch}
		manifest := mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: platform}}
		index = mutate.AppendManifests(index, manifest)
	}
	// Container engines find the image by this name in the outer index.
	annotations := map[string]string{"org.opencontainers.image.ref.name": "haldir:" + version}
	named := mutate.IndexAddendum{Add: index, Descriptor: v1.Descriptor{Annotations: annotations}}
	_, err = layout.Write(folder, mutate.AppendManifests(empty.Index, named))
	check(err)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
