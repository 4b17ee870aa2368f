// The client for writing a framework in C++. Events and calls are the JSON messages of Mesos' v1
// scheduler API.
//
//   rimrock::Scheduler scheduler("https://host", {{"name", "mine"}, {"user", ""}});
//   while (auto event = scheduler.next()) { ... }
#pragma once

#include <iostream>
#include <set>

#include "connection.h"
#include "fields.h"

namespace rimrock {

using nlohmann::json;

// The master rejected a call. The scheduler remains usable.
struct CallRejected : Error {
  json call;
  CallRejected(const json& rejected, const std::string& reason)
      : Error(rejected.value("type", "the call") + " was rejected: " + reason), call(rejected) {}
};

// Whether a task has ended. TASK_UNREACHABLE and TASK_UNKNOWN are not terminal: it may still run.
inline bool is_terminal(const std::string& state) {
  static const std::set<std::string> terminal{
      "TASK_FINISHED", "TASK_FAILED", "TASK_KILLED",  "TASK_ERROR",
      "TASK_LOST",     "TASK_GONE",   "TASK_DROPPED", "TASK_GONE_BY_OPERATOR"};
  return terminal.count(state) > 0;
}

// Reconnects, acknowledges updates, filters out repeated ones, and asks for the state of its tasks
// after each reconnection. It starts no thread, and only one thread may use it at a time: calls are
// queued, and travel together during `next`, `flush` and `teardown`.
class Scheduler : private detail::Connection::Listener {
 public:
  // `framework` is a FrameworkInfo. Set its "id" to take over an existing framework. Its
  // "failover_timeout" defaults to 120 seconds, so that tasks survive a broken connection.
  Scheduler(std::string master, json framework, Access access = Access::from_environment())
      : takes_over_(framework.contains("id")),
        connection_(std::move(master), std::move(access), *this) {
    failover_timeout_ = *framework.emplace("failover_timeout", 120).first;
    settings_["framework_info"] = std::move(framework);
    warn_of_unknown(settings_, "scheduler.Call.Subscribe", "call.subscribe");
  }
  Scheduler(const Scheduler&) = delete;
  ~Scheduler() override {
    for (const char* type : {"ACCEPT", "KILL", "SHUTDOWN", "MESSAGE"}) {
      if (!is_torn_down_ && !connection_.end && connection_.has_pending(type))
        std::cerr << "rimrock: " << type << " may not have been sent; call flush() first\n";
    }
  }

  // Acknowledges the previous update, and waits for an event. Returns nothing after `teardown`.
  // Besides the master's events, there are DISCONNECTED, which has a "reason" and ends all offers,
  // and TIMEOUT. Throws CallRejected for an earlier call, or Error if reconnecting cannot help.
  std::optional<json> next(detail::Seconds timeout = detail::Seconds::max()) {
    acknowledge_handled();
    auto start = detail::Clock::now();
    for (bool is_first = true; !is_torn_down_ && inbox_.empty(); is_first = false) {
      detail::Seconds left = timeout - (detail::Clock::now() - start);
      if (left.count() <= 0 && !is_first) return json{{"type", "TIMEOUT"}};
      step(left);
    }
    if (is_torn_down_) return std::nullopt;
    json event = std::move(inbox_.front());
    inbox_.pop_front();
    owed_ = acknowledgement_of(event);
    return event;
  }

  // Launches TaskInfos on an offer, and declines the rest of it. A launch is never repeated: if it
  // is lost, an update reports its tasks as lost or unknown.
  void launch(const json& offer, std::vector<json> tasks, const json& filters = json::object()) {
    for (json& task : tasks) task["agent_id"] = offer.at("agent_id");
    json operation = {{"type", "LAUNCH"}, {"launch", {{"task_infos", tasks}}}};
    send({{"type", "ACCEPT"},
          {"accept",
           {{"offer_ids", json::array({offer.at("id")})},
            {"operations", json::array({operation})},
            {"filters", filters}}}});
  }

  void decline(const json& offer, const json& filters = json::object()) {
    json ids = json::array({offer.at("id")});
    send({{"type", "DECLINE"}, {"decline", {{"offer_ids", ids}, {"filters", filters}}}});
  }

  void kill(const std::string& task_id) {
    send({{"type", "KILL"}, {"kill", {{"task_id", {{"value", task_id}}}}}});
  }

  // Pauses offers until `revive`, even across reconnections.
  void suppress() { send({{"type", "SUPPRESS"}}); }
  void revive() { send({{"type", "REVIVE"}}); }

  // Queues any call, and adds the framework's ID. Calls about offers, and MESSAGE, are dropped if
  // the connection is lost. All others are repeated on the next connection.
  void send(json call) {
    if (call.contains("update_framework")) {
      // Without a timeout, the master would kill the tasks at the next disconnection.
      json& framework = call["update_framework"]["framework_info"];
      failover_timeout_ = *framework.emplace("failover_timeout", failover_timeout_).first;
    }
    connection_.send(call);
    warn_of_unknown(call, "scheduler.Call", "call");
    for (const json& task : tasks_of(call))
      tasks_[task.at("task_id").at("value")] = task.at("agent_id");
  }

  // Acknowledges the current update, and waits until the master has received all queued calls.
  void flush() {
    acknowledge_handled();
    while (!is_torn_down_ && (!connection_.is_idle() || !rejections_.empty())) step();
  }

  // Removes the framework permanently, and kills its tasks.
  void teardown() {
    acknowledge_handled();
    is_tearing_down_ = true;
    send({{"type", "TEARDOWN"}});
    flush();
  }

 private:
  using Roles = std::set<std::string>;
  static constexpr size_t UPDATES_REMEMBERED = 4096, TASKS_PER_RECONCILE = 1000;
  static constexpr std::chrono::seconds RECONCILE_PAUSE_MIN{5}, RECONCILE_PAUSE_MAX{60};

  void step(detail::Seconds limit = detail::Seconds(1)) {
    if (!rejections_.empty()) {
      CallRejected rejection = std::move(rejections_.front());
      rejections_.pop_front();
      throw rejection;
    }
    if (const auto& end = connection_.end) {
      // The response to TEARDOWN may have been lost.
      is_torn_down_ = is_tearing_down_ && detail::mentions(*end, "has been removed");
      if (is_torn_down_) return;
      throw Error(*end);
    }
    if (connection_.is_live() && detail::Clock::now() >= reconcile_due_) reconcile();
    if (connection_.is_live() && owes_claims_) repeat_claims();
    connection_.step(std::min(limit, detail::Seconds(1)));
  }

  // The master ignores what it does not know, as Mesos does, so a misspelled field would vanish.
  // This only warns, because the field may be harmless, or the master newer than the library.
  void warn_of_unknown(const json& value, const std::string& type, const std::string& path) {
    static const json types = json::parse(detail::CALL_FIELDS);
    if (type.empty()) return;
    const json& known = types.at(type);
    auto warn = [&](const std::string& what) {
      if (!warned_.insert(what).second) return;
      std::cerr << "rimrock: unknown " << what
                << " has no effect, unless the cluster is newer than this library\n";
    };
    if (value.is_array()) {
      for (const json& each : value) warn_of_unknown(each, type, path);
    } else if (known.is_array() && value.is_string()) {
      if (std::find(known.begin(), known.end(), value) == known.end())
        warn("value " + value.dump() + " of " + path);
    } else if (known.is_object() && value.is_object()) {
      for (const auto& [key, part] : value.items()) {
        auto field = known.find(known.contains("*") ? "*" : key);
        if (field == known.end()) warn("field " + path + "." + key);
        else warn_of_unknown(part, field->get<std::string>(), path + "." + key);
      }
    }
  }

  json subscribe_call() override {
    json call = {{"type", "SUBSCRIBE"}, {"subscribe", settings_}};
    if (!id_.is_null()) call["subscribe"]["framework_info"]["id"] = id_;
    const json& framework = call["subscribe"]["framework_info"];
    if (framework.contains("id")) call["framework_id"] = framework["id"];
    return call;
  }

  void on_event(json event) override {
    if (event["type"] == "SUBSCRIBED") {
      id_ = event["subscribed"]["framework_id"];
      if (takes_over_) send_on_stream({{"type", "RECONCILE"}, {"reconcile", json::object()}});
      owes_claims_ = claims_.is_object();
      for (const auto& task : tasks_) unanswered_.insert(task.first);
      reconcile_due_ = {};
      reconcile_pause_ = RECONCILE_PAUSE_MIN;
    }
    if (is_repeated(event)) return;
    if (event["type"] == "UPDATE") {
      const json& status = event.at("update").at("status");
      std::string id = status.at("task_id").at("value"), state = status.at("state");
      unanswered_.erase(id);
      tasks_[id] = status.value("agent_id", json());
      if (is_terminal(state) || state == "TASK_UNKNOWN") tasks_.erase(id);
    }
    inbox_.push_back(std::move(event));
  }

  void on_disconnected(const std::string& reason) override {
    auto is_offer = [](const json& event) { return event.at("type") == "OFFERS"; };
    inbox_.erase(std::remove_if(inbox_.begin(), inbox_.end(), is_offer), inbox_.end());
    inbox_.push_back({{"type", "DISCONNECTED"}, {"reason", reason}});
  }

  // Records the settings that each subscription repeats.
  void on_accepted(const json& call) override {
    std::string type = call.at("type");
    if (type == "TEARDOWN") is_torn_down_ = true;
    if (type == "UPDATE_FRAMEWORK") settings_ = call.at("update_framework");
    if (type == "REQUEST" && call.value("request", json()).contains("rimrock")) {
      claims_ = call.at("request").at("rimrock");
      owes_claims_ = false;
    }
    if (type != "SUPPRESS" && type != "REVIVE") return;
    Roles roles = call.value(detail::lowercase(type), json::object()).value("roles", Roles());
    if (roles.empty()) roles = own_roles();
    Roles suppressed = settings_.value("suppressed_roles", Roles());
    for (const std::string& role : roles) suppressed.erase(role);
    if (type == "SUPPRESS") suppressed.merge(roles);
    settings_["suppressed_roles"] = suppressed;
  }

  void on_rejected(const json& call, const std::string& reason) override {
    rejections_.emplace_back(call, reason);
    if (call.at("type") == "TEARDOWN") is_tearing_down_ = false;
    json update = call.value("update_framework", json::object());
    if (update["framework_info"]["failover_timeout"] == failover_timeout_)
      failover_timeout_ = settings_.at("framework_info").at("failover_timeout");
    json offers = call.value("accept", json::object()).value("offer_ids", json::array());
    if (!offers.empty()) send({{"type", "DECLINE"}, {"decline", {{"offer_ids", offers}}}});
    for (const json& task : tasks_of(call)) {
      std::string id = task.at("task_id").at("value");
      if (tasks_.count(id)) unanswered_.insert(id);
    }
  }

  Roles own_roles() const {
    const json& framework = settings_.at("framework_info");
    return framework.value("roles", Roles{framework.value("role", "*")});
  }

  // For calls that each stream sends anew.
  void send_on_stream(json call) { connection_.send(std::move(call), /*ends_with_stream=*/true); }

  // The master stores claims, but it may have been restored from a backup.
  void repeat_claims() {
    if (connection_.has_pending("REQUEST") || connection_.has_pending("UPDATE_FRAMEWORK")) return;
    // It would reject what belongs to a role that the framework has left.
    Roles roles = own_roles();
    for (const char* key : {"claims", "backfill_roles"}) {
      json kept = json::array();
      for (const json& each : claims_[key])
        if (roles.count(each.is_object() ? each.at("role") : each)) kept.push_back(each);
      claims_[key] = kept;
    }
    send_on_stream({{"type", "REQUEST"}, {"request", {{"rimrock", claims_}}}});
    owes_claims_ = false;
  }

  // The master does not respond about a task whose agent is reconnecting, so this repeats.
  void reconcile() {
    for (auto id = unanswered_.begin(); id != unanswered_.end();) {
      json tasks = json::array();
      for (; id != unanswered_.end() && tasks.size() < TASKS_PER_RECONCILE; ++id) {
        tasks.push_back({{"task_id", {{"value", *id}}}});
        if (!tasks_.at(*id).is_null()) tasks.back()["agent_id"] = tasks_.at(*id);
      }
      send_on_stream({{"type", "RECONCILE"}, {"reconcile", {{"tasks", tasks}}}});
    }
    reconcile_due_ = detail::Clock::now() + reconcile_pause_;
    reconcile_pause_ = std::min(reconcile_pause_ * 2, RECONCILE_PAUSE_MAX);
  }

  static std::vector<json> tasks_of(const json& call) {
    std::vector<json> tasks;
    json operations = call.value("accept", json::object()).value("operations", json::array());
    for (const json& operation : operations) {
      for (const char* path : {"/launch/task_infos", "/launch_group/task_group/tasks"})
        for (const json& task : operation.value(json::json_pointer(path), json::array()))
          tasks.push_back(task);
    }
    return tasks;
  }

  // Returns null for an event that needs no acknowledgement.
  static json acknowledgement_of(const json& event) {
    bool is_task = event.at("type") == "UPDATE";
    if (!is_task && event.at("type") != "UPDATE_OPERATION_STATUS") return nullptr;
    const json& status = event.at(is_task ? "update" : "update_operation_status").at("status");
    if (!status.contains("uuid") || !status.contains(is_task ? "agent_id" : "operation_id"))
      return nullptr;
    json fields = {{"uuid", is_task ? status["uuid"] : status["uuid"].at("value")}};
    for (const char* key : {"agent_id", "task_id", "operation_id", "resource_provider_id"})
      if (status.contains(key)) fields[key] = status[key];
    std::string type = is_task ? "ACKNOWLEDGE" : "ACKNOWLEDGE_OPERATION_STATUS";
    return {{"type", type}, {detail::lowercase(type), fields}};
  }

  // If the first copy has been handled, its acknowledgement may be lost, and is sent again.
  bool is_repeated(const json& event) {
    json acknowledgement = acknowledgement_of(event);
    if (acknowledgement.is_null()) return false;
    auto [update, is_new] = is_handled_.emplace(acknowledgement.dump(), false);
    if (!is_new && update->second) send(acknowledgement);
    return !is_new;
  }

  void acknowledge_handled() {
    if (owed_.is_null()) return;
    send(owed_);
    handled_.push_back(std::exchange(owed_, nullptr).dump());
    is_handled_[handled_.back()] = true;
    for (; handled_.size() > UPDATES_REMEMBERED; handled_.pop_front())
      is_handled_.erase(handled_.front());
  }

  json settings_, id_;
  // The last one that the program has named, even if its call is still queued.
  json failover_timeout_;
  json claims_;  // The `rimrock` field of the last accepted REQUEST.
  bool takes_over_, is_tearing_down_ = false, is_torn_down_ = false, owes_claims_ = false;
  std::deque<json> inbox_;
  std::deque<CallRejected> rejections_;
  std::map<std::string, json> tasks_;  // The agent's ID of each task that may be running.
  std::set<std::string> unanswered_;   // The tasks among those that need reconciling.
  detail::Clock::time_point reconcile_due_;
  std::chrono::seconds reconcile_pause_ = RECONCILE_PAUSE_MIN;
  json owed_;                               // Acknowledges the event that is being handled.
  std::map<std::string, bool> is_handled_;  // Recent updates, by their acknowledgement's text.
  std::deque<std::string> handled_;         // Those that are handled, oldest first.
  std::set<std::string> warned_;
  detail::Connection connection_;
};

}  // namespace rimrock
