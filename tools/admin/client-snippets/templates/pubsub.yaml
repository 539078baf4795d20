apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: pubsub
spec:
  type: pubsub.kafka
  version: v1
  metadata:
    - name: brokers
      value: "{brokers}"
@open     - name: authType
@open       value: none
@trusting     - name: authType
@trusting       value: certificate
@password     - name: authType
@password       value: password
@password     - name: saslMechanism
@password       value: {dapr_mechanism}
@password     - name: saslUsername
@password       value: "{user}"
@password     - name: saslPassword
@password       value: "PASSWORD"
@certificate     - name: authType
@certificate       value: mtls
@certificate     - name: clientCert
@certificate       value: "PASTE THE CONTENTS OF client.crt"
@certificate     - name: clientKey
@certificate       value: "PASTE THE CONTENTS OF client.key"
@clear     - name: disableTls
@clear       value: "true"
@tls     - name: caCert
@tls       value: |
@tls         {authority}
