# The packages bundle Node and every library, so users get a security fix only with a new release.
version: 2
updates:
  - package-ecosystem: npm
    directory: /
    schedule:
      interval: weekly
    versioning-strategy: increase
    # Security updates do not wait. A compromised version is usually withdrawn within this time.
    cooldown:
      default-days: 7
    groups:
      bundled:
        dependency-type: production
        update-types: [minor, patch]
      development:
        dependency-type: development
        update-types: [minor, patch]
    # Another major version of Node needs changes to the addon and to the scripts in deploy/.
    ignore:
      - dependency-name: node
        update-types: ["version-update:semver-major"]
      - dependency-name: "@types/node"
        update-types: ["version-update:semver-major"]
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
