// Concurrent POST requests on one thread. This file is not part of the API.
#pragma once

#include <curl/curl.h>

#include <algorithm>
#include <chrono>
#include <map>
#include <memory>
#include <optional>
#include <regex>

#include "proxy.h"

namespace rimrock::detail {

using Clock = std::chrono::steady_clock;
using Seconds = std::chrono::duration<double>;

// Returns the settings in the form that libcurl needs. Throws Error if a header is invalid.
inline Access prepare(Access access) {
  static const CURLcode initialized = curl_global_init(CURL_GLOBAL_DEFAULT);
  if (initialized != CURLE_OK) throw Error(curl_easy_strerror(initialized));
  const std::regex valid(R"([\w!#$%&'*+.^`|~-]+:[\t -~]+)");
  const std::regex reserved(
      "(accept|authorization|connection|content-[^:]*|expect|host|transfer-encoding|upgrade):.*");
  for (const std::string& header : access.headers) {
    if (!std::regex_match(header, valid) || std::regex_match(lowercase(header), reserved))
      throw Error("an extra header (RIMROCK_HEADERS) is reserved, or is not 'Name: value'");
  }
  // libcurl would use these certificates in place of the system's.
  const char* system = curl_version_info(CURLVERSION_NOW)->cainfo;
  if (!access.ca.empty() && system) access.ca += "\n" + read_file(system) + "\n";
  return access;
}

// Holds the open connections, and must outlive its requests.
using Pool = std::unique_ptr<CURLM, decltype(&curl_multi_cleanup)>;

// One POST. Its public fields fill in during `advance`.
class Request {
 public:
  long status = 0;
  std::map<std::string, std::string> headers;  // By lowercase name.
  std::string body;                            // The owner may remove what it has read.
  std::optional<CURLcode> result;              // Set when the request has ended.
  // Counts only time spent waiting, so that a slow event handler causes no timeout.
  Seconds silence{0}, silence_max;

  Request(const Pool& pool, const std::string& url, const std::string& proxy, const Access& access,
          std::vector<std::string> lines, const std::string& content, Seconds timeout)
      : silence_max(timeout), pool_(pool.get()) {
    if (!pool_ || !curl_) throw std::bad_alloc();
    lines.insert(lines.end(), access.headers.begin(), access.headers.end());
    lines.insert(lines.end(), {"Accept: application/json", "Expect:"});
    if (access.token) {
      std::string token = trim(access.token());
      auto is_invalid = [](char each) { return each < '!' || each > '~'; };
      if (token.empty() || std::any_of(token.begin(), token.end(), is_invalid))
        throw Error("the token is empty, or contains spaces or other invalid characters");
      lines.push_back("Authorization: Bearer " + token);
    } else if (!access.principal.empty()) {
      set(CURLOPT_USERNAME, access.principal.c_str());
      set(CURLOPT_PASSWORD, access.password.c_str());
    }
    for (const auto& line : lines) lines_.reset(curl_slist_append(lines_.release(), line.c_str()));
    curl_blob ca{const_cast<char*>(access.ca.data()), access.ca.size(), CURL_BLOB_COPY};
    if (!access.ca.empty()) set(CURLOPT_CAINFO_BLOB, &ca);
    set(CURLOPT_URL, url.c_str());
    set(CURLOPT_PROXY, proxy.c_str());
    set(CURLOPT_NOPROXY, "");
    set(CURLOPT_USERAGENT, "rimrock/0.4.0");
    set(CURLOPT_HTTP_VERSION, long{CURL_HTTP_VERSION_1_1});
    set(CURLOPT_SUPPRESS_CONNECT_HEADERS, 1L);
    set(CURLOPT_HTTPHEADER, lines_.get());
    set(CURLOPT_COPYPOSTFIELDS, content.c_str());
    set(CURLOPT_ERRORBUFFER, error_);
    set(CURLOPT_PREREQFUNCTION, on_send);
    set(CURLOPT_HEADERFUNCTION, on_header);
    set(CURLOPT_WRITEFUNCTION, on_body);
    for (auto option : {CURLOPT_PREREQDATA, CURLOPT_HEADERDATA, CURLOPT_WRITEDATA})
      set(option, this);
    curl_multi_add_handle(pool_, curl_.get());
  }
  Request(const Request&) = delete;
  ~Request() { curl_multi_remove_handle(pool_, curl_.get()); }

  // Waits until the network is ready or `limit` has passed, and then advances all requests.
  static void advance(const Pool& pool, Seconds limit, std::initializer_list<Request*> requests) {
    auto start = Clock::now();
    int count = 0;
    int limit_ms = static_cast<int>(std::max(limit.count(), 0.0) * 1000) + 1;
    CURLMcode code = curl_multi_poll(pool.get(), nullptr, 0, limit_ms, nullptr);
    for (Request* each : requests)
      if (each) each->silence += Clock::now() - start;
    if (code == CURLM_OK) code = curl_multi_perform(pool.get(), &count);
    if (code != CURLM_OK) throw Error(curl_multi_strerror(code));
    while (CURLMsg* message = curl_multi_info_read(pool.get(), &count)) {
      for (Request* each : requests)
        if (each && each->curl_.get() == message->easy_handle) each->result = message->data.result;
    }
    for (Request* each : requests) {
      if (each && !each->result && each->silence > each->silence_max)
        each->result = CURLE_OPERATION_TIMEDOUT;
    }
  }

  // Why a request that has ended got no complete response.
  std::string failure() const {
    if (result == CURLE_ABORTED_BY_CALLBACK) return "the connection closed without a response";
    return error_[0] ? error_ : curl_easy_strerror(result.value());
  }

 private:
  template <typename Value>
  void set(CURLoption option, Value value) {
    if (CURLcode code = curl_easy_setopt(curl_.get(), option, value))
      throw Error("libcurl rejects option " + std::to_string(option) + ": " +
                  curl_easy_strerror(code));
  }

  // libcurl repeats a request if a reused connection closes without a response. The master would
  // report the running tasks of a repeated ACCEPT as lost, so forbid that.
  static int on_send(void* self, char*, char*, int, int) noexcept {
    bool is_first = ++static_cast<Request*>(self)->sends_ == 1;
    return is_first ? CURL_PREREQFUNC_OK : CURL_PREREQFUNC_ABORT;
  }

  static size_t on_header(char* bytes, size_t, size_t count, void* self) noexcept {
    auto& request = *static_cast<Request*>(self);
    std::string line(bytes, count);
    if (size_t colon = line.find(':'); colon != std::string::npos)
      request.headers[lowercase(line.substr(0, colon))] = trim(line.substr(colon + 1));
    curl_easy_getinfo(request.curl_.get(), CURLINFO_RESPONSE_CODE, &request.status);
    return count;
  }

  static size_t on_body(char* bytes, size_t, size_t count, void* self) noexcept {
    auto& request = *static_cast<Request*>(self);
    request.body.append(bytes, count);
    request.silence = Seconds(0);
    return count;
  }

  CURLM* pool_;
  int sends_ = 0;
  char error_[CURL_ERROR_SIZE] = "";
  std::unique_ptr<curl_slist, decltype(&curl_slist_free_all)> lines_{nullptr, curl_slist_free_all};
  std::unique_ptr<CURL, decltype(&curl_easy_cleanup)> curl_{curl_easy_init(), curl_easy_cleanup};
};

}  // namespace rimrock::detail
