# helm: kafka --namespace learnflow
# The default values. The pod must be named kafka-0.
{}
