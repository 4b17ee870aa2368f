// Keeps one subscription alive, and sends calls on it in order. This file is not part of the API.
//
// Any doubt about a call replaces the stream. The master then withdraws the old stream's offers and
// rejects its calls, so a late ACCEPT cannot launch a task that has been reported as lost.
#pragma once

#include <cmath>
#include <deque>
#include <nlohmann/json.hpp>
#include <random>
#include <utility>

#include "http.h"

namespace rimrock::detail {

using nlohmann::json;

inline bool mentions(const std::string& text, const char* words) {
  return lowercase(text).find(words) != std::string::npos;
}

// Whether a new stream may help. The rules are those of `codeOfStatus` in the TypeScript SDK.
inline bool is_temporary(long status, const std::string& body) {
  if (status == 400) {
    return !mentions(body, "failed to validate") &&
           (mentions(body, "stream") || mentions(body, "framework cannot be found"));
  }
  if (status == 403) return mentions(body, "not subscribed");
  return status == 408 || status == 425 || status == 429 || (status >= 500 && status != 501);
}

class Connection {
 public:
  struct Listener {
    virtual ~Listener() = default;
    virtual json subscribe_call() = 0;
    virtual void on_event(json event) = 0;
    virtual void on_disconnected(const std::string& reason) = 0;
    virtual void on_accepted(const json& call) = 0;
    virtual void on_rejected(const json& call, const std::string& reason) = 0;
  };

  // Why reconnecting cannot help. Once it is set, the connection does nothing more.
  std::optional<std::string> end;

  Connection(std::string master, Access access, Listener& listener)
      : url_(master.erase(master.find_last_not_of('/') + 1) + "/api/v1/scheduler"),
        proxy_(choose_proxy(url_)),
        access_(prepare(std::move(access))),
        listener_(listener) {
    if (!std::regex_match(url_, std::regex(R"(https?://[^/@?#\s]+/[^?#\s]*)")))
      throw Error("the master must be a URL such as https://HOST or http://HOST:PORT/c/CLUSTER");
  }

  bool is_live() const { return state_ == State::LIVE; }
  bool is_idle() const { return queue_.empty() && sent_.empty(); }
  bool has_pending(const char* type) const {
    auto matches = [&](const Queued& each) { return each.call.at("type") == type; };
    return std::any_of(queue_.begin(), queue_.end(), matches) ||
           std::any_of(sent_.begin(), sent_.end(), matches);
  }

  void send(json call, bool ends_with_stream = false) {
    call.dump();  // Throws for invalid UTF-8 now, while the caller can tell which call has it.
    bool outlives = !ends_with_stream && outlives_stream(call);
    if (is_live() || outlives) queue_.push_back({std::move(call), outlives});
  }

  // Does the work that is due, and waits for at most `limit`.
  void step(Seconds limit) {
    auto now = Clock::now();
    if (now >= due_) {
      if (state_ == State::WAITING) subscribe();
      // The stream may say by now that a successor has taken over.
      if (state_ == State::DRAINING) limit = Seconds(0);
      if (is_live() && !calls_ && !queue_.empty()) send_queued();
    } else {
      limit = std::min<Seconds>(limit, due_ - now);
    }
    Request::advance(pool_, limit, {stream_.get(), calls_.get()});
    if (calls_ && calls_->result) read_answers();
    if (stream_ && stream_->status == 200 && stream_->headers.count("mesos-stream-id"))
      read_events();
    if (stream_ && stream_->result) on_stream_end();
    if (state_ == State::DRAINING && now >= due_) disconnect(drain_reason_);
  }

 private:
  enum class State { WAITING, SUBSCRIBING, LIVE, DRAINING };
  struct Queued {
    json call;
    bool outlives;
    int failures = 0;
  };
  static constexpr size_t BATCH_CALLS = 1000, BATCH_BYTES = 1 << 20;
  static constexpr int FAILURES_MAX = 20, HEARTBEATS_MISSED_MAX = 5;
  static constexpr Seconds SUBSCRIBE_TIMEOUT{30}, CALL_TIMEOUT{15}, DRAIN_TIME{2};

  // Offers end with their stream, and a message must not arrive twice.
  static bool outlives_stream(const json& call) {
    const json& type = call.at("type");
    return type != "ACCEPT" && type != "DECLINE" && type != "MESSAGE" &&
           type != "ACCEPT_INVERSE_OFFERS" && type != "DECLINE_INVERSE_OFFERS";
  }

  void subscribe() {
    std::vector<std::string> headers{"Content-Type: application/json"};
    stream_ = std::make_unique<Request>(pool_, url_, proxy_, access_, headers,
                                        listener_.subscribe_call().dump(), SUBSCRIBE_TIMEOUT);
    state_ = State::SUBSCRIBING;
  }

  // Each event follows a line with its length.
  void read_events() {
    std::string& bytes = stream_->body;
    size_t start = 0;
    for (size_t newline; (newline = bytes.find('\n', start)) != std::string::npos;) {
      size_t length = std::strtoul(&bytes[start], nullptr, 10);
      if (bytes.size() - newline - 1 < length) break;
      json event = json::parse(bytes.substr(newline + 1, length), nullptr, false);
      start = newline + 1 + length;
      if (!event.is_object()) return disconnect("the master sent an invalid event");
      if (event["type"] == "ERROR") return on_error(event.at("error").at("message"));
      if (event["type"] == "SUBSCRIBED") {
        const json& subscribed = event.at("subscribed");
        framework_id_ = subscribed.at("framework_id");
        stream_->silence_max =
            Seconds(HEARTBEATS_MISSED_MAX * subscribed.value("heartbeat_interval_seconds", 15.0));
        state_ = State::LIVE;
        attempts_ = 0;
      }
      listener_.on_event(std::move(event));
    }
    bytes.erase(0, start);
  }

  void on_error(const std::string& message) {
    if (state_ == State::SUBSCRIBING || mentions(message, "failed over") ||
        mentions(message, "has been removed"))
      end = message;
    disconnect(message);
  }

  void on_stream_end() {
    Request& stream = *stream_;
    std::string reason = describe(stream.status, stream.body);
    bool is_final = false;
    if (stream.result != CURLE_OK) {
      reason = "the connection to " + url_ + " failed: " + stream.failure();
      is_final = stream.result == CURLE_URL_MALFORMAT || stream.result == CURLE_SSL_CACERT_BADFILE;
      if (stream.result == CURLE_PEER_FAILED_VERIFICATION) {
        reason += "; for a private CA, set RIMROCK_CA to its PEM file";
        is_final = true;
      }
    } else if (stream.headers.count("mesos-stream-id")) {
      reason = url_ + " closed the event stream";
    } else if (stream.status < 400 || (is_page(stream) && stream.status < 500)) {
      reason = describe(stream.status, "a redirect or a web page came in place of the master");
      // Before the first subscription, this means that a setting is wrong.
      is_final = framework_id_.is_null() && !is_temporary(stream.status, "");
    } else {
      is_final = !is_temporary(stream.status, stream.body);
    }
    if (is_final) end = reason;
    disconnect(reason, retry_after(stream.headers));
  }

  void disconnect(const std::string& reason, Seconds pause = Seconds(0)) {
    stream_.reset();
    calls_.reset();
    pool_.reset(curl_multi_init());  // Idle connections may be dead too.
    queue_.insert(queue_.begin(), sent_.begin(), sent_.end());
    sent_.clear();
    auto is_stale = [](const Queued& each) { return !each.outlives; };
    queue_.erase(std::remove_if(queue_.begin(), queue_.end(), is_stale), queue_.end());
    double longest = std::min(0.2 * std::pow(2, attempts_++), 15.0);
    wait(pause + Seconds(std::uniform_real_distribution<>(longest / 2, longest)(random_)));
    state_ = State::WAITING;
    if (!end) listener_.on_disconnected(reason);
  }

  // Sends as many calls as fit into one request.
  void send_queued() {
    size_t most = stream_->headers.count("rimrock-batch-calls") ? BATCH_CALLS : 1;
    std::string batch, first;
    size_t count = 0;
    for (; count < std::min(most, queue_.size()); count++) {
      queue_[count].call["framework_id"] = framework_id_;
      std::string text = queue_[count].call.dump();
      std::string record = std::to_string(text.size()) + "\n" + text;
      if (count == 0) first = text;
      if (count > 0 && batch.size() + record.size() > BATCH_BYTES) break;
      batch += record;
    }
    std::vector<std::string> headers{"Mesos-Stream-Id: " + stream_->headers["mesos-stream-id"]};
    if (count > 1) headers.push_back("Content-Type: application/recordio");
    headers.push_back(std::string(count > 1 ? "Message-" : "") + "Content-Type: application/json");
    calls_ = std::make_unique<Request>(pool_, url_, proxy_, access_, headers,
                                       count > 1 ? batch : first, CALL_TIMEOUT);
    for (; count > 0; count--, queue_.pop_front()) sent_.push_back(std::move(queue_.front()));
  }

  void read_answers() {
    std::unique_ptr<Request> request = std::move(calls_);
    json answers = json::parse(request->body, nullptr, false);
    if (request->result != CURLE_OK || !answers.is_array() || answers.size() != sent_.size()) {
      // One answer applies to all calls. Status 0 stands for none from the master.
      bool is_answered =
          request->result == CURLE_OK && (!is_page(*request) || is_temporary(request->status, ""));
      json answer = {{"status", is_answered ? request->status : 0},
                     {"headers", request->headers},
                     {"body", request->result == CURLE_OK ? request->body : request->failure()}};
      answers = json(sent_.size(), answer);
    }
    std::vector<Queued> calls = std::exchange(sent_, {}), again;
    for (size_t at = 0; at < calls.size(); at++)
      if (needs_repeating(calls[at], answers[at])) again.push_back(std::move(calls[at]));
    queue_.insert(queue_.begin(), again.begin(), again.end());
  }

  bool needs_repeating(Queued& queued, const json& answer) {
    long status = answer.value("status", 0L);
    std::string body = answer.value("body", "");
    if (status == 202 || (status == 200 && queued.call.at("type") == "UPDATE_FRAMEWORK")) {
      listener_.on_accepted(queued.call);
      return false;
    }
    if (status == 429) {
      auto headers = answer.value("headers", std::map<std::string, std::string>());
      if (is_live()) wait(std::max(retry_after(headers), Seconds(0.2)));
      return true;
    }
    // After 401, the next SUBSCRIBE shows whether the credentials are still valid.
    bool is_in_doubt = status < 400 || status == 401 || is_temporary(status, body);
    if (is_in_doubt && is_live()) {
      // The stream may still hold "Framework failed over". Subscribing would displace a successor.
      state_ = State::DRAINING;
      drain_reason_ = "a call failed: " + describe(status, body);
      wait(DRAIN_TIME);
    }
    if (is_in_doubt && ++queued.failures < FAILURES_MAX) return true;
    listener_.on_rejected(queued.call, describe(status, body));
    return false;
  }

  // The master never responds with HTML, but the sign-in page of an access proxy does.
  static bool is_page(Request& request) {
    return request.status != 429 && mentions(request.headers["content-type"], "text/html");
  }

  static Seconds retry_after(const std::map<std::string, std::string>& headers) {
    for (const auto& [name, value] : headers) {
      if (lowercase(name) == "retry-after")
        return Seconds(std::clamp(std::strtol(value.c_str(), nullptr, 10), 0L, 3600L));
    }
    return Seconds(0);
  }

  std::string describe(long status, std::string body) const {
    if (std::regex_search(lowercase(body.substr(0, 100)), std::regex(R"(^\s*<(!doctype|html))")))
      body = status >= 500 ? "the server is unavailable" : "a web page";
    std::string source = status == 0 ? "no response" : "HTTP " + std::to_string(status);
    return trim(body.substr(0, 1000) + " (" + source + " from " + url_ + ")");
  }

  void wait(Seconds time) { due_ = Clock::now() + std::chrono::ceil<Clock::duration>(time); }

  std::string url_, proxy_;
  Access access_;
  Listener& listener_;
  json framework_id_;
  State state_ = State::WAITING;
  Clock::time_point due_;  // When to subscribe, to stop draining, or to send calls again.
  int attempts_ = 0;
  std::string drain_reason_;
  std::minstd_rand random_{std::random_device()()};
  std::deque<Queued> queue_;
  std::vector<Queued> sent_;
  Pool pool_{curl_multi_init(), curl_multi_cleanup};
  std::unique_ptr<Request> stream_, calls_;
};

}  // namespace rimrock::detail
