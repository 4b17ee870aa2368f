// How a client authenticates, and which servers it trusts.
#pragma once

#include <cstdlib>
#include <fstream>
#include <functional>
#include <sstream>
#include <stdexcept>
#include <string>
#include <vector>

namespace rimrock {

// An error that reconnecting cannot fix. No message quotes a secret.
struct Error : std::runtime_error {
  using runtime_error::runtime_error;
};

struct Access {
  // Returns a bearer token. It is called for each request, so it can renew the token.
  std::function<std::string()> token;
  // For HTTP Basic authentication, in place of a token.
  std::string principal, password;
  // Lines of the form "Name: value", for an access proxy in front of the master.
  std::vector<std::string> headers;
  // Certificates in PEM format, which are trusted in addition to the system's.
  std::string ca;

  // Reads the same variables as the rimrock command. Throws Error if they are invalid.
  static Access from_environment();
};

namespace detail {

inline std::string variable(const char* name) {
  const char* value = std::getenv(name);
  return value ? value : "";
}

inline std::string trim(std::string text) {
  text.erase(text.find_last_not_of(" \t\r\n") + 1);
  return text.erase(0, text.find_first_not_of(" \t\r\n"));
}

// Returns an empty string if the file cannot be read.
inline std::string read_file(const std::string& path) {
  std::ostringstream text;
  text << std::ifstream(path).rdbuf();
  return trim(text.str());
}

}  // namespace detail

inline Access Access::from_environment() {
  using namespace detail;
  Access access;
  access.principal = variable("RIMROCK_PRINCIPAL");
  access.password = variable("RIMROCK_PASSWORD");
  std::string token = variable("RIMROCK_TOKEN"), file = variable("RIMROCK_TOKEN_FILE");
  if (!token.empty() + !file.empty() + !access.principal.empty() > 1 ||
      access.principal.empty() != access.password.empty()) {
    throw Error(
        "set only one of RIMROCK_TOKEN, RIMROCK_TOKEN_FILE, and RIMROCK_PRINCIPAL with "
        "RIMROCK_PASSWORD");
  }
  if (!token.empty()) access.token = [token] { return token; };
  if (!file.empty()) {
    token = read_file(file);
    if (token.empty()) throw Error("RIMROCK_TOKEN_FILE is empty or cannot be read: " + file);
    access.token = [token, file]() mutable {
      // Keep the previous token while the file is being replaced.
      if (std::string renewed = read_file(file); !renewed.empty()) token = renewed;
      return token;
    };
  }
  std::istringstream headers(variable("RIMROCK_HEADERS"));
  for (std::string line; std::getline(headers, line);) {
    line = trim(line);
    if (!line.empty() && line[0] != '#') access.headers.push_back(line);
  }
  if (std::string path = variable("RIMROCK_CA"); !path.empty()) {
    access.ca = read_file(path);
    if (access.ca.find("-----BEGIN CERTIFICATE-----") == std::string::npos)
      throw Error("RIMROCK_CA cannot be read, or contains no PEM certificate: " + path);
  }
  return access;
}

}  // namespace rimrock
