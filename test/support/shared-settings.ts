/** The settings that a member reports in tests that do not compare them. */
export function sharedSettingsFor(quotaBytes) {
  return {
    quota: { bytes: quotaBytes, source: "set by the test", countsLikeEtcd: false },
    historyBytesMax: 0,
    retention: {},
  };
}
