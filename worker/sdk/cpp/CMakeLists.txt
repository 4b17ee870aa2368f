# Add this folder with add_subdirectory or FetchContent, and link to rimrock::scheduler.
cmake_minimum_required(VERSION 3.16...4.4)
project(rimrock LANGUAGES CXX)

find_package(CURL 7.80 REQUIRED)
if(NOT TARGET nlohmann_json::nlohmann_json)
  find_package(nlohmann_json 3.10 REQUIRED)
endif()

add_library(rimrock_scheduler INTERFACE)
add_library(rimrock::scheduler ALIAS rimrock_scheduler)
target_include_directories(rimrock_scheduler INTERFACE "${CMAKE_CURRENT_SOURCE_DIR}/include")
target_compile_features(rimrock_scheduler INTERFACE cxx_std_17)
target_link_libraries(rimrock_scheduler INTERFACE CURL::libcurl nlohmann_json::nlohmann_json)
