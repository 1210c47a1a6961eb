# This component is no resource type. docs/examples/modules has types that it runs.
