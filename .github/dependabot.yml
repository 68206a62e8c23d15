version: 2
updates:
  - package-ecosystem: gomod
    directories: [/, /scripts/image]
    schedule:
      interval: weekly
    groups: # One pull request for all, because the tests take an hour.
      modules:
        patterns: ["*"]
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
