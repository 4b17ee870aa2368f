// Runs each line of a file as a task, and retries the tasks that fail or are lost.
#include <deque>
#include <fstream>
#include <iostream>
#include <map>
#include <regex>

#include "rimrock/scheduler.h"

using nlohmann::json;

const std::map<std::string, double> TASK_SIZE = {{"cpus", 1}, {"mem", 128}};
// Tasks survive a restart of their agent, and five minutes without this program.
const json FRAMEWORK = {
    {"name", "work-queue"}, {"user", ""}, {"checkpoint", true}, {"failover_timeout", 300}};

struct Item {
  int line;
  std::string command;
  int attempt = 0;
};

class WorkQueue {
 public:
  WorkQueue(rimrock::Scheduler& scheduler, std::deque<Item> items, int max_attempts)
      : scheduler_(scheduler), waiting_(std::move(items)), max_attempts_(max_attempts) {}

  // Returns the number of items that failed on every attempt.
  int run() {
    // The scheduler acknowledges each update, reconnects, and then asks for the state of its tasks.
    while (auto event = scheduler_.next()) {
      const json& type = event->at("type");
      if (type == "OFFERS") on_offers(event->at("offers").at("offers"));
      if (type == "UPDATE") on_update(event->at("update").at("status"));
      if (type == "DISCONNECTED") std::cerr << "reconnecting: " << event->at("reason") << std::endl;
      if (waiting_.empty() && running_.empty()) scheduler_.teardown();
    }
    return failures_;
  }

 private:
  void on_offers(const json& offers) {
    for (const json& offer : offers) {
      std::vector<json> tasks = fill(offer);
      if (tasks.empty()) scheduler_.decline(offer);
      else scheduler_.launch(offer, tasks);
    }
    if (waiting_.empty()) scheduler_.suppress();
  }

  // Returns a task for each waiting item that fits, and records it as running.
  std::vector<json> fill(const json& offer) {
    size_t count = waiting_.size();
    json resources = json::array();
    for (const auto& [name, size] : TASK_SIZE) {
      count = std::min(count, static_cast<size_t>(amount_of(offer, name) / size));
      resources.push_back({{"name", name}, {"type", "SCALAR"}, {"scalar", {{"value", size}}}});
    }
    std::vector<json> tasks;
    while (tasks.size() < count) {
      Item item = waiting_.front();
      waiting_.pop_front();
      item.attempt++;
      // Each attempt has its own ID, so a late update cannot be mistaken for the next attempt's.
      auto id = "line-" + std::to_string(item.line) + "-attempt-" + std::to_string(item.attempt);
      running_.emplace(id, item);
      tasks.push_back({{"name", id},
                       {"task_id", {{"value", id}}},
                       {"command", {{"value", item.command}}},
                       {"resources", resources}});
    }
    return tasks;
  }

  static double amount_of(const json& offer, const std::string& name) {
    double sum = 0;
    for (const json& resource : offer.at("resources"))
      if (resource.at("name") == name) sum += resource.at("scalar").at("value").get<double>();
    return sum;
  }

  void on_update(const json& status) {
    std::string id = status.at("task_id").at("value"), state = status.at("state");
    if (rimrock::is_terminal(state) && running_.count(id))
      on_end(running_.extract(id).mapped(), state, status.value("message", ""));
  }

  void on_end(const Item& item, const std::string& state, const std::string& message) {
    auto attempt =
        "line " + std::to_string(item.line) + ", attempt " + std::to_string(item.attempt);
    if (state == "TASK_FINISHED") {
      std::cout << attempt << ": succeeded" << std::endl;
    } else if (item.attempt < max_attempts_) {
      std::cerr << attempt << ": will retry after " << state << ": " << message << std::endl;
      waiting_.push_back(item);
      scheduler_.revive();
    } else {
      std::cout << attempt << ": failed with " << state << ": " << message << std::endl;
      failures_++;
    }
  }

  rimrock::Scheduler& scheduler_;
  std::deque<Item> waiting_;
  std::map<std::string, Item> running_;  // By task ID.
  int max_attempts_;
  int failures_ = 0;
};

std::deque<Item> read_items(const std::string& path) {
  std::ifstream file(path);
  std::deque<Item> items;
  std::string text;
  for (int line = 1; std::getline(file, text); line++)
    if (text.find_first_not_of(" \t\r") != std::string::npos) items.push_back({line, text});
  if (!file.eof()) throw std::runtime_error("cannot read " + path);
  return items;
}

int main(int argc, char** argv) try {
  std::string attempts = argc == 3 ? argv[2] : "3";
  if (argc < 2 || argc > 3 || !std::regex_match(attempts, std::regex("[1-9][0-9]{0,5}")))
    throw std::runtime_error("usage: work-queue FILE [ATTEMPTS]");
  const char* master = std::getenv("RIMROCK_MASTER");
  rimrock::Scheduler scheduler(master ? master : "http://127.0.0.1:5050", FRAMEWORK);
  return WorkQueue(scheduler, read_items(argv[1]), std::stoi(attempts)).run() > 0 ? 1 : 0;
} catch (const std::exception& error) {
  std::cerr << error.what() << std::endl;
  return 2;
}
