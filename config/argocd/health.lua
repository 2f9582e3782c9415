-- Argo CD health of Seedbed's kinds:
--   Progressing  the status is missing or belongs to an older generation, or the operator works on the object
--   Healthy      the condition Ready (of an upgrade or a restore: Succeeded) is True, or the ClusterUpgrade was canceled
--   Suspended    a user chose this state, and only a user ends it: the cluster is paused or hibernated, a machine is halted, suspended or
--                isolated, the upgrade waits for its approval, the upgrade of the cluster was canceled or undone by a restore, the cluster
--                runs a newer version than its spec, or its control plane lacks a change of the commands
--   Degraded     the condition Stalled is True (as in kstatus), or the object is no longer Ready, or its state is unknown, or an add-on
--                has failed or is invalid
-- health_test.lua tests each state.
local hs = {status = "Progressing", message = "the operator has not reconciled this object yet"}
if obj.status == nil or obj.status.conditions == nil then
  return hs
end
if obj.status.observedGeneration ~= nil and obj.status.observedGeneration ~= obj.metadata.generation then
  hs.message = "the operator has not reconciled the current spec yet"
  return hs
end
local found = {}
for _, condition in ipairs(obj.status.conditions) do
  found[condition.type] = condition
end
local function is_true(condition)
  return condition ~= nil and condition.status == "True"
end
local ready = found.Ready or found.Succeeded
if ready == nil then
  return hs
end
local cause = ready
local function has_reason(condition, reason)
  return condition ~= nil and condition.reason == reason
end
local is_newer = has_reason(found.VersionDrift, "NewerThanSpec")
local drift = is_true(found.VersionDrift) and not is_newer and found.VersionDrift or found.SettingsDrift
if is_true(ready) and is_true(drift) then
  -- A healthy cluster that lacks the version or the settings of its spec.
  cause = found.UpgradeApproved or drift
end
-- Ready does not wait for add-ons, but they are part of the spec.
local addon_health = {
  AddonFailed = "Degraded", AddonNotReady = "Degraded", InvalidSpec = "Degraded",
  InstallingAddons = "Progressing", WaitingForControlPlane = "Progressing",
}
if is_true(ready) and cause == ready and found.AddonsReady ~= nil and addon_health[found.AddonsReady.reason] ~= nil then
  cause = found.AddonsReady
end
-- Nor does it wait for these changes of the spec. They come last, because they can last and would hide a failure.
if is_true(ready) and cause == ready and not is_true(found.Stalled) then
  if is_newer then
    cause = found.VersionDrift
  elseif has_reason(found.UpToDate, "ControlPlaneOutdated") or has_reason(found.UpToDate, "RollingOut") then
    cause = found.UpToDate
  end
end
if cause.message ~= nil and cause.message ~= "" then
  hs.message = cause.reason .. ": " .. cause.message
else
  hs.message = cause.reason
end
local reasons = {
  Paused = true, Hibernated = true, Halted = true, Suspended = true, Isolated = true, WaitingForApproval = true, UpgradeCancelled = true,
  NewerThanSpec = true, ControlPlaneOutdated = true,
}
local suspended = reasons[cause.reason] == true or cause == drift and cause.reason == "Restored"
if cause.reason == "PreflightFailed" then
  -- The upgrade starts when the cluster is no longer paused, unless there are other errors.
  suspended = true
  for _, finding in ipairs(obj.status.findings or {}) do
    if finding.severity == "Error" and not finding.skipped and finding.check ~= "Paused" then
      suspended = false
    end
  end
end
if suspended then
  hs.status = "Suspended"
elseif cause == found.AddonsReady then
  hs.status = addon_health[cause.reason]
elseif is_true(found.Stalled) then
  hs.status = "Degraded"
elseif ready.reason == "ChildClusterUnreachable" and is_true(drift) and drift.reason == "UpgradeInProgress" then
  -- An upgrade restarts the API server.
  hs.status = "Progressing"
elseif ready.status == "Unknown" and ready.reason ~= "NotObserved" then
  hs.status = "Degraded"
elseif is_true(found.Reconciling) or cause == found.UpToDate then
  hs.status = "Progressing"
elseif is_true(ready) or ready.reason == "Cancelled" then
  hs.status = "Healthy"
else
  -- The object was Ready before.
  hs.status = "Degraded"
end
return hs
