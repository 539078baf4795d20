// Tests the registry API with srclient, the library that Dapr and others use.

package registry

import (
	"errors"
	"os"
	"testing"

	"github.com/riferrei/srclient"
)

// srclient has no serializers, so this test writes no records.
func TestSrclient(t *testing.T) {
	for _, f := range formats {
		t.Run(f.name, func(t *testing.T) {
			client := srclient.NewSchemaRegistryClient(os.Getenv("REGISTRY"))
			client.CachingEnabled(false)
			kind := srclient.SchemaType(f.kind)
			money := os.Getenv("RUN_ID") + "-srclient-money" + f.suffix
			_, err := client.CreateSchema(money, f.text(t, "money"), kind)
			check(t, err)
			referenced := srclient.Reference{Name: f.money, Subject: money, Version: 1}

			subject := os.Getenv("RUN_ID") + "-srclient-" + f.name
			first, err := client.CreateSchema(subject, f.text(t, "order"), kind, referenced)
			check(t, err)
			second, err := client.CreateSchema(subject, f.text(t, "noted"), kind, referenced)
			check(t, err)
			versions, err := client.GetSchemaVersions(subject)
			check(t, err)
			expect(t, []int{1, 2}, versions)

			latest, err := client.GetLatestSchema(subject)
			check(t, err)
			expect(t, second.ID(), latest.ID())
			found, err := client.LookupSchema(subject, f.text(t, "order"), kind, referenced)
			check(t, err)
			expect(t, first.ID(), found.ID())
			byID, err := client.GetSchema(first.ID())
			check(t, err)
			expect(t, found.Schema(), byID.Schema())

			compatible, err := client.IsSchemaCompatible(subject, f.text(t, "broken"), "latest", kind, referenced)
			check(t, err)
			expect(t, false, compatible)
			_, err = client.CreateSchema(subject, f.text(t, "broken"), kind, referenced)
			var rejection srclient.Error
			expect(t, true, errors.As(err, &rejection))
			expect(t, 40901, rejection.Code)

			level, err := client.ChangeSubjectCompatibilityLevel(subject, srclient.None)
			check(t, err)
			expect(t, srclient.None, *level)
			check(t, client.DeleteSubject(subject, true))
		})
	}
}
