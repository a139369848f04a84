package catalog_test

import (
	"errors"
	"fmt"
	"log"
	"testing/fstest"

	"github.com/postrider/postrider/payload/catalog"
)

// A service would load a directory, and add schemas.Transform to its writer's outbox.Options.Transforms.
func Example() {
	schemas, err := catalog.LoadFS(fstest.MapFS{
		"OrderPlaced.json": {Data: []byte(`{"type": "object", "properties": {"quantity": {"type": "integer", "minimum": 1}}}`)},
	})
	if err != nil {
		log.Fatal(err)
	}

	fmt.Println(schemas.Validate("OrderPlaced", []byte(`{"quantity": 2}`)))

	var invalid *catalog.ValidationError
	if errors.As(schemas.Validate("OrderPlaced", []byte(`{"quantity": 0}`)), &invalid) {
		fmt.Println(invalid.Path, "breaks the rule", invalid.Rule)
	}
	// Output:
	// <nil>
	// $.quantity breaks the rule minimum
}
