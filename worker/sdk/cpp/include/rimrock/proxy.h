// Chooses a URL's proxy as the rimrock command does; libcurl's own rules differ, and vary with its
// version. test/compat/outward/cases.json has the rules. This file is not part of the API.
#pragma once

#include <arpa/inet.h>

#include <algorithm>
#include <bitset>
#include <cctype>
#include <regex>

#include "access.h"

namespace rimrock::detail {

inline std::string lowercase(std::string text) {
  for (char& each : text) each = static_cast<char>(std::tolower(static_cast<unsigned char>(each)));
  return text;
}

inline std::string proxy_variable(std::string name) {
  if (std::string value = trim(variable(name.c_str())); !value.empty()) return value;
  for (char& each : name) each = static_cast<char>(std::toupper(each));
  return trim(variable(name.c_str()));
}

inline std::string plain_host(const std::string& host) {
  return std::regex_replace(lowercase(host), std::regex(R"(\[|\]|\.$)"), "");
}

// Returns binary digits, or an empty string for anything but an IP address.
inline std::string address_bits(const std::string& text) {
  bool is_v6 = text.find(':') != std::string::npos;
  unsigned char bytes[16];
  std::string bits;
  if (inet_pton(is_v6 ? AF_INET6 : AF_INET, text.c_str(), bytes) != 1) return bits;
  for (int at = 0; at < (is_v6 ? 16 : 4); at++) bits += std::bitset<8>(bytes[at]).to_string();
  return bits;
}

inline bool host_matches(const std::string& host, const std::string& pattern) {
  auto ends_with = [](const std::string& text, const std::string& end) {
    return text.size() >= end.size() && text.substr(text.size() - end.size()) == end;
  };
  if (pattern[0] == '*') return ends_with(host, pattern.substr(1));
  std::smatch parts;
  std::regex_match(pattern, parts, std::regex(R"(([^/]*)(?:/(\d{1,3}))?)"));
  std::string network = address_bits(parts.str(1)), own = address_bits(host);
  if (network.empty()) return ends_with("." + host, pattern[0] == '.' ? pattern : "." + pattern);
  size_t length = parts[2].matched ? std::stoul(parts[2]) : network.size();
  return own.size() == network.size() && length <= own.size() &&
         own.substr(0, length) == network.substr(0, length);
}

// Returns the proxy's URL, including its password, or an empty string for a direct connection.
inline std::string choose_proxy(const std::string& url) {
  std::smatch parts;
  std::regex_search(url, parts, std::regex(R"(^(\w+)://(\[.*?\]|[^:/]*)(?::(\d+))?)"));
  std::string scheme = parts.str(1), host = plain_host(parts.str(2)), port = parts.str(3);
  if (port.empty()) port = scheme == "https" ? "443" : "80";
  std::string named = proxy_variable(scheme + "_proxy"), list = proxy_variable("no_proxy");
  if (named.empty()) named = proxy_variable("all_proxy");
  if (named.empty() || std::regex_match(host, std::regex(R"((.*\.)?localhost|127(\.\d+){3}|::1)")))
    return "";
  std::replace(list.begin(), list.end(), ',', ' ');
  std::istringstream entries(list);
  // A bare IPv6 address has several colons, and no port.
  const std::regex with_port(R"(([^:]+|.*[\]/].*):(\d+))");
  for (std::string entry; entries >> entry;) {
    bool has_port = std::regex_match(entry, parts, with_port);
    if (has_port && parts[2] != port) continue;
    if (host_matches(host, plain_host(has_port ? parts.str(1) : entry))) return "";
  }
  return named.find("://") == std::string::npos ? "http://" + named : named;
}

}  // namespace rimrock::detail
