# What the chart needs for the programs of kubernetes.yaml.
dns:
  enabled: true
settings:
  # The instances are in other pods, so the checks must be allowed to reach them. Name your pods' subnet.
  DUI_CHECK_SUBNETS: 10.0.0.0/8
