cmake_minimum_required(VERSION 3.16)
project(work-queue LANGUAGES CXX)

add_subdirectory(../../../worker/sdk/cpp rimrock)
add_executable(work-queue work_queue.cpp)
target_link_libraries(work-queue PRIVATE rimrock::scheduler)
