// Tests the values for the bucket, backup and restore.

package main

import (
	"strings"
	"testing"
)

func TestBucketValuesAreRendered(t *testing.T) {
	type values = map[string]any
	for _, test := range []struct {
		changes values
		text    string
		count   int
	}{
		{nil, "ottla.restore=2026-01-31T12:00:00Z\n", 2},
		{nil, "secretRef: { name: bucket-keys }", 2},
		{nil, "ipBlock", 0},
		{values{"backup.retentionDays": 0.5}, "ottla.backup.retention.ms=43200000\n", 2},
		{values{"restore.generation": "007"}, "ottla.restore.generation=007\n", 2},
		{values{"restore.skipDamaged": true}, "ottla.restore.skip.damaged=true\n", 2},
		{values{"bucket.url": "", "restore.bucketUrl": "s3://b/prod"}, "ottla.restore.bucket=s3://b/prod\n", 2},
		{values{"restore.bucketUrl": "s3://b?endpoint=http://store:9000"}, "port: 9000,", 1},
		{values{"bucket.encryptionSecret": "keys"}, `secretName: "keys"`, 2},
		{values{"bucket.encryptionSecret": "keys"}, "/etc/ottla-backup", 4},
		{values{"startupProbe.enabled": true}, "path: /livez", 4},
		{values{"bucket.url": "s3://b?region=r&endpoint=http://store/"}, "port: 80,", 1},
		{values{"bucket.url": "gs://b?credentials=instance"}, "ipBlock", 2},
		{values{"bucket.existingSecret": ""}, "ipBlock", 1},
		{values{"networkPolicy.bucketEgress": []any{values{"ports": []any{values{"port": 3128}}}}}, "port: 443,", 0},
		{values{"bucket.url": "file:///backup/a", "extraVolumeMounts": []any{values{"mountPath": "/backup"}}}, "port: 443,", 0},
		{values{"podLabels": values{"azure.workload.identity/use": "true"}}, `azure.workload.identity/use: "true"`, 2},
		{values{"serviceAccount.annotations": values{"eks.amazonaws.com/role-arn": "role"}}, "role-arn: role", 1},
	} {
		output := renderOutput(t, "restore", test.changes)
		if strings.HasPrefix(output, "rejected: ") {
			t.Errorf("%v: %s", test.changes, output)
		} else if count := strings.Count(output, test.text); count != test.count {
			t.Errorf("%v: %q occurs %d times, expected %d", test.changes, test.text, count, test.count)
		}
	}
}

func TestBucketMistakesAreRejected(t *testing.T) {
	type values = map[string]any
	for _, test := range []struct {
		changes values
		problem string
	}{
		{values{"bucket.url": ""}, "bucket.url: backup and restore require"},
		{values{"bucket.url": "s3://key:hunter2@b"}, "bucket.url: invalid"},
		{values{"bucket.url": "s3://b?secret=hunter2"}, "bucket.url: invalid"},
		{values{"restore.bucketUrl": "s3://key:hunter2@b"}, "restore.bucketUrl: invalid"},
		{values{"bucket.url": "file:///backup"}, "extraVolumeMounts:"},
		{values{"broker.existingConfigmap": "mine"}, "broker.existingConfigmap:"},
		{values{"backup.retentionDays": 0}, "backup.retentionDays:"},
		{values{"restore.from": "yesterday"}, "restore.from: got"},
		{values{"restore.from": "", "restore.skipDamaged": true}, "restore.from:"},
		{values{"broker.podManagementPolicy": "OrderedReady"}, "broker.podManagementPolicy:"},
		{values{"customLivenessProbe.tcpSocket.port": 9092}, "customLivenessProbe:"},
		{values{"broker.customStartupProbe.httpGet.path": "/readyz"}, "broker.customStartupProbe:"},
	} {
		output := renderOutput(t, "restore", test.changes)
		if !strings.Contains(output, "\n  * "+test.problem) || strings.Contains(output, "hunter2") {
			t.Errorf("%v: %.400s", test.changes, output)
		}
	}
}
