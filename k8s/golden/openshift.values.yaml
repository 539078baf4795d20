# helm: kafka --namespace kafka --api-versions security.openshift.io/v1
# OpenShift assigns the user and group IDs.
{}
