// A client of the scheduler API.
#pragma once

#include <curl/curl.h>

#include <exception>
#include <functional>
#include <memory>
#include <nlohmann/json.hpp>
#include <stdexcept>
#include <string>
#include <vector>

using nlohmann::json;

// An error that reconnecting may fix.
struct Disconnected : std::runtime_error {
  using runtime_error::runtime_error;
};

class Master {
 public:
  Master(std::string url, std::string token, json framework)
      : url_(url.erase(url.find_last_not_of('/') + 1) + "/api/v1/scheduler"),
        token_(std::move(token)),
        framework_(std::move(framework)) {}

  // Subscribes, and passes each event to `handle` until it returns false.
  void subscribe(const std::function<bool(const json&)>& handle) {
    Curl curl(curl_easy_init(), curl_easy_cleanup);
    std::string buffer;
    bool wanted = true;
    stream_id_.clear();
    auto receive = [&](std::string_view bytes) {
      buffer += bytes;
      curl_header* header;
      if (curl_easy_header(curl.get(), "Mesos-Stream-Id", 0, CURLH_HEADER, -1, &header))
        return true;  // Without this header, the body is an error message.
      for (json event; wanted && take_event(buffer, event);) {
        if (event.at("type") == "ERROR") {
          // An error in place of SUBSCRIBED is final. A later one ends only this stream.
          std::string message = event.at("error").at("message");
          if (stream_id_.empty()) throw std::runtime_error(message);
          throw Disconnected(message);
        }
        if (event.at("type") == "SUBSCRIBED") {
          // The same ID on a new connection keeps the framework's tasks.
          framework_["id"] = event.at("subscribed").at("framework_id");
          stream_id_ = header->value;
        }
        wanted = handle(event);
      }
      return wanted;
    };
    json body = {{"type", "SUBSCRIBE"}, {"subscribe", {{"framework_info", framework_}}}};
    long status = post(curl.get(), body, {}, receive);
    if (!wanted) return;
    if (status == 200) throw Disconnected("the master closed the connection");
    std::string message = "HTTP " + std::to_string(status) + ": " + buffer;
    if (status >= 500 || status == 429) throw Disconnected(message);
    throw std::runtime_error(message);
  }

  void call(const json& body) {
    std::string response;
    auto receive = [&](std::string_view bytes) {
      response += bytes;
      return true;
    };
    long status = post(calls_.get(), body, {"Mesos-Stream-Id: " + stream_id_}, receive);
    if (status != 202) throw Disconnected("HTTP " + std::to_string(status) + ": " + response);
  }

 private:
  using Curl = std::unique_ptr<CURL, decltype(&curl_easy_cleanup)>;

  struct Receiver {
    std::function<bool(std::string_view)> receive;  // Returns false to end the request.
    bool stopped = false;
    std::exception_ptr error = nullptr;
  };

  // Each event follows a line with its length. Returns false if it has not fully arrived.
  static bool take_event(std::string& buffer, json& event) {
    size_t newline = buffer.find('\n');
    if (newline == std::string::npos) return false;
    size_t length = std::stoul(buffer);
    if (buffer.size() < newline + 1 + length) return false;
    event = json::parse(buffer.substr(newline + 1, length));
    buffer.erase(0, newline + 1 + length);
    return true;
  }

  // Returns the HTTP status.
  long post(CURL* curl, json body, std::vector<std::string> headers,
            std::function<bool(std::string_view)> receive) {
    if (framework_.contains("id")) body["framework_id"] = framework_["id"];
    std::string text = body.dump();
    headers.push_back("Content-Type: application/json");
    if (!token_.empty()) headers.push_back("Authorization: Bearer " + token_);
    curl_slist* list = nullptr;
    for (const auto& header : headers) list = curl_slist_append(list, header.c_str());
    Receiver receiver{std::move(receive)};
    curl_easy_setopt(curl, CURLOPT_URL, url_.c_str());
    curl_easy_setopt(curl, CURLOPT_USERAGENT, "rimrock/0.1.0");
    curl_easy_setopt(curl, CURLOPT_HTTPHEADER, list);
    curl_easy_setopt(curl, CURLOPT_POSTFIELDS, text.c_str());
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, on_bytes);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, &receiver);
    // Give up after 75 seconds of silence. The master sends a heartbeat every 15 seconds.
    curl_easy_setopt(curl, CURLOPT_LOW_SPEED_LIMIT, 1L);
    curl_easy_setopt(curl, CURLOPT_LOW_SPEED_TIME, 75L);
    CURLcode result = curl_easy_perform(curl);
    curl_slist_free_all(list);
    if (receiver.error) std::rethrow_exception(receiver.error);
    if (result != CURLE_OK && !receiver.stopped) throw Disconnected(curl_easy_strerror(result));
    long status = 0;
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    return status;
  }

  static size_t on_bytes(char* bytes, size_t, size_t count, void* context) {
    auto& receiver = *static_cast<Receiver*>(context);
    try {
      if (receiver.receive({bytes, count})) return count;
    } catch (...) {
      receiver.error = std::current_exception();  // It must not unwind through libcurl's C code.
    }
    receiver.stopped = true;
    return CURL_WRITEFUNC_ERROR;
  }

  std::string url_, token_, stream_id_;
  json framework_;
  Curl calls_{curl_easy_init(), curl_easy_cleanup};  // One handle, to reuse its connection.
};
