cmake_minimum_required(VERSION 4.4)
project(work-queue LANGUAGES CXX)

add_subdirectory(../../../worker/sdk/cpp rimrock)
add_executable(work-queue work_queue.cpp)
target_compile_features(work-queue PRIVATE cxx_std_23)
target_link_libraries(work-queue PRIVATE rimrock::scheduler)
